<product name="docker.event">
  <description>Events of Docker</description>
  <wrapper>docker</wrapper>
  <when decoder="json">timeNano</when>
  <map to="event.start">time</map>
</product>
