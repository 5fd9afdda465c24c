<product name="github.audit">
  <description>The audit log of GitHub</description>
  <wrapper>github</wrapper>
  <when decoder="json">integration=github</when>
  <when decoder="json">_document_id</when>
  <when decoder="json">action, actor, org</when>
  <map to="event.start">created_at, @timestamp</map>
  <map to="cloud.account.id">org, business</map>
  <sigma source="github/audit" if="integration=github, action" />
  <sigma source="github/audit" if="_document_id, action" />
</product>
