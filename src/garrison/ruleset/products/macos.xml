<product name="macos.eslogger">
  <description>Process starts from eslogger of macOS</description>
  <sigma source="macos/process_creation" if="mach_time, event_type=9" complete="command_line">
    Image=event.exec.target.executable.path,
    CommandLine=event.exec.args,
    CurrentDirectory=event.exec.cwd.path,
    ParentImage=process.executable.path
  </sigma>
</product>
