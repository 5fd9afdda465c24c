<group name="site,">
  <rule id="119000" level="5">
    <match>garrison installation test</match>
    <description>The rules of the ConfigMap are in use.</description>
  </rule>
</group>
