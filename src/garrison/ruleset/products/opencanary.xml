<product name="opencanary">
  <description>OpenCanary</description>
  <sigma source="opencanary/application" if="logtype, node_id" />
</product>
