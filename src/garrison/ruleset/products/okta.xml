<product name="okta.system">
  <description>The system log of Okta</description>
  <wrapper>okta</wrapper>
  <when decoder="json">eventType, actor.alternateId</when>
  <map to="event.start">published</map>
  <sigma source="okta/okta" if="eventType, published, actor" />
</product>
