<product name="onelogin.events">
  <description>OneLogin</description>
  <sigma source="onelogin/onelogin.events" if="event_type_id, account_id" />
</product>
