<product name="bitbucket.audit">
  <description>The audit log of Bitbucket</description>
  <sigma source="bitbucket/audit" if="auditType" />
</product>
