<product name="postgresql">
  <description>PostgreSQL, also in JSON</description>
  <when decoder="postgresql" />
  <when decoder="json">backend_type, error_severity</when>
</product>
