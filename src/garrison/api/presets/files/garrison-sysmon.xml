<!--
  A configuration of Sysmon 15 or newer for Garrison's rules. An empty "exclude" logs all events of its kind, and an
  empty "include" logs none. If you add a key, a file or a pipe to a list of the ruleset, add it here too.
-->
<Sysmon schemaversion="4.90">
  <HashAlgorithms>SHA256,IMPHASH</HashAlgorithms>
  <EventFiltering>
    <!-- 1: all new processes. -->
    <RuleGroup groupRelation="or">
      <ProcessCreate onmatch="exclude" />
    </RuleGroup>

    <!-- 2 and 5: no rule reads changed file times or ended processes. -->
    <RuleGroup groupRelation="or">
      <FileCreateTime onmatch="include" />
    </RuleGroup>
    <RuleGroup groupRelation="or">
      <ProcessTerminate onmatch="include" />
    </RuleGroup>

    <!-- 3: connections of shells, of programs that run foreign code, and from public folders. -->
    <RuleGroup groupRelation="or">
      <NetworkConnect onmatch="include">
        <Image condition="contains any">\cmd.exe;\powershell.exe;\pwsh.exe;\wscript.exe;\cscript.exe;\mshta.exe;\regsvr32.exe;\certutil.exe</Image>
        <Image condition="contains any">\bitsadmin.exe;\cmstp.exe;\installutil.exe;\regasm.exe;\regsvcs.exe;\msbuild.exe;\wmic.exe</Image>
        <Image condition="contains any">\odbcconf.exe;\mavinject.exe;\forfiles.exe;\msxsl.exe;\rundll32.exe;\notepad.exe;\Users\Public\</Image>
      </NetworkConnect>
    </RuleGroup>

    <!-- 6: all drivers. -->
    <RuleGroup groupRelation="or">
      <DriverLoad onmatch="exclude" />
    </RuleGroup>

    <!-- 7: the libraries of LSASS. -->
    <RuleGroup groupRelation="or">
      <ImageLoad onmatch="include">
        <Image condition="end with">\lsass.exe</Image>
      </ImageLoad>
    </RuleGroup>

    <!-- 8: all threads that one process starts in another. -->
    <RuleGroup groupRelation="or">
      <CreateRemoteThread onmatch="exclude" />
    </RuleGroup>

    <!-- 9: shells that read a raw disk. -->
    <RuleGroup groupRelation="or">
      <RawAccessRead onmatch="include">
        <Image condition="contains any">\cmd.exe;\powershell.exe;\pwsh.exe;\wscript.exe;\cscript.exe;\mshta.exe</Image>
      </RawAccessRead>
    </RuleGroup>

    <!-- 10: access to LSASS, except for the frequent queries that cannot read its memory. -->
    <RuleGroup groupRelation="or">
      <ProcessAccess onmatch="include">
        <TargetImage condition="end with">\lsass.exe</TargetImage>
      </ProcessAccess>
    </RuleGroup>
    <RuleGroup groupRelation="or">
      <ProcessAccess onmatch="exclude">
        <GrantedAccess condition="is">0x400</GrantedAccess>
        <GrantedAccess condition="is">0x1000</GrantedAccess>
        <GrantedAccess condition="is">0x1400</GrantedAccess>
        <GrantedAccess condition="is">0x101000</GrantedAccess>
      </ProcessAccess>
    </RuleGroup>

    <!-- 11: autostart files, web scripts, dumps, known tools, and programs that a shell, tool, document or server writes. -->
    <RuleGroup groupRelation="or">
      <FileCreate onmatch="include">
        <TargetFilename condition="contains any">\Programs\Startup\;.dmp;\ntds.dit;mimilsa.log;kiwissp.log;.kirbi;mimidrv.sys;RTCore64.sys;gdrv.sys</TargetFilename>
        <TargetFilename condition="contains any">dbutil_2_3.sys;kprocesshacker.sys;zamguard64.sys;truesight.sys;capcom.sys;\XLSTART\;\Word\STARTUP\</TargetFilename>
        <TargetFilename condition="contains any">VbaProject.OTM;\WindowsPowerShell\profile.ps1;\v1.0\profile.ps1;Microsoft.PowerShell_profile.ps1</TargetFilename>
        <TargetFilename condition="contains any">\AppPatch\Custom\;\AppPatch\CustomSDB\;\Microsoft\AddIns\;\drivers\etc\hosts</TargetFilename>
        <TargetFilename condition="contains any">administrators_authorized_keys;\Scripts\scripts.ini;\Scripts\psscripts.ini</TargetFilename>
        <Rule groupRelation="and">
          <TargetFilename condition="contains any">\wwwroot\;\HttpProxy\</TargetFilename>
          <TargetFilename condition="contains any">.asp;.ash;.asm;.jsp;.php</TargetFilename>
        </Rule>
        <Rule groupRelation="and">
          <Image condition="contains any">\cmd.exe;\powershell.exe;\pwsh.exe;\wscript.exe;\cscript.exe;\mshta.exe</Image>
          <TargetFilename condition="contains any">.exe;.dll;.scr;.bat;.vbs;.ps1;.hta</TargetFilename>
        </Rule>
        <Rule groupRelation="and">
          <Image condition="contains any">\regsvr32.exe;\certutil.exe;\bitsadmin.exe;\cmstp.exe;\installutil.exe;\regasm.exe;\regsvcs.exe;\msbuild.exe;\wmic.exe;\odbcconf.exe;\mavinject.exe;\forfiles.exe;\msxsl.exe</Image>
          <TargetFilename condition="contains any">.exe;.dll;.scr;.bat;.vbs;.ps1;.hta</TargetFilename>
        </Rule>
        <Rule groupRelation="and">
          <Image condition="contains any">\mshta.exe;\winword.exe;\excel.exe;\powerpnt.exe;\outlook.exe;\onenote.exe;\msaccess.exe;\mspub.exe;\visio.exe;\eqnedt32.exe;\acrord32.exe;\acrobat.exe;\foxitpdfreader.exe;\wordpad.exe;\hh.exe</Image>
          <TargetFilename condition="contains any">.exe;.dll;.scr;.bat;.vbs;.ps1;.hta</TargetFilename>
        </Rule>
        <Rule groupRelation="and">
          <Image condition="contains any">\w3wp.exe;\httpd.exe;\nginx.exe;\php-cgi.exe;\sqlservr.exe;\mysqld.exe;\tomcat.exe;\tomcat7.exe;\tomcat8.exe;\tomcat9.exe;\tomcat10.exe;\umworkerprocess.exe;\dns.exe</Image>
          <TargetFilename condition="contains any">.exe;.dll;.scr;.bat;.vbs;.ps1;.hta</TargetFilename>
        </Rule>
      </FileCreate>
    </RuleGroup>
    <RuleGroup groupRelation="or">
      <FileCreate onmatch="exclude">
        <TargetFilename condition="contains">\__PSScriptPolicyTest_</TargetFilename>
      </FileCreate>
    </RuleGroup>

    <!-- 12 to 14: changes of the registry. -->
    <RuleGroup groupRelation="or">
      <RegistryEvent onmatch="include">
        <!-- Switches of protections. -->
        <TargetObject condition="contains any">EnableLUA;ConsentPromptBehaviorAdmin;PromptOnSecureDesktop;RunAsPPL;LsaCfgFlags;NoLMHash</TargetObject>
        <TargetObject condition="contains any">LimitBlankPasswordUse;DisableRestrictedAdmin;EnableFirewall;fDenyTSConnections;UserAuthentication</TargetObject>
        <TargetObject condition="contains any">EnableScriptBlockLogging;EnableModuleLogging;EnableTranscripting</TargetObject>
        <TargetObject condition="contains any">ProcessCreationIncludeCmdLine_Enabled;ETWEnabled;COMPlus_ETWEnabled;AmsiEnable;TamperProtection</TargetObject>
        <TargetObject condition="contains any">EnableSmartScreen;EnableControlledFolderAccess;EnableNetworkProtection;MpEnablePus</TargetObject>
        <TargetObject condition="contains any">VulnerableDriverBlocklistEnable;EnableVirtualizationBasedSecurity</TargetObject>
        <TargetObject condition="contains any">RestrictDriverInstallationToAdministrators;UseLogonCredential;LocalAccountTokenFilterPolicy</TargetObject>
        <TargetObject condition="contains any">DsrmAdminLogonBehavior;AllowProtectedCreds;AllowInsecureGuestAuth;AlwaysInstallElevated</TargetObject>
        <TargetObject condition="contains any">RefusePasswordChange;DisableAntiSpyware;DisableAntiVirus;DisableRealtimeMonitoring</TargetObject>
        <TargetObject condition="contains any">DisableBehaviorMonitoring;DisableIOAVProtection;DisableOnAccessProtection</TargetObject>
        <TargetObject condition="contains any">DisableScanOnRealtimeEnable;DisableScriptScanning;DisableIntrusionPreventionSystem</TargetObject>
        <TargetObject condition="contains any">DisableBlockAtFirstSeen;DisableSR;DisableConfig;DisableTaskMgr;DisableRegistryTools</TargetObject>
        <TargetObject condition="contains any">DisableCMD;AccessVBOM;EnableUnsafeClientMailRules;DisableInternetFilesInPV;DisableAttachmentsInPV</TargetObject>
        <TargetObject condition="contains any">DisableUnsafeLocationsInPV;EnableBDEWithNoTPM;Windows Defender\Exclusions\;\SpecialAccounts\UserList</TargetObject>
        <TargetObject condition="contains any">\Control\MiniNt;\Control\SafeBoot\;\RDP-Tcp\PortNumber;\PortProxy\v4tov4;\AMSI\Providers\</TargetObject>
        <!-- Keys that start code. -->
        <TargetObject condition="contains any">\CurrentVersion\Run;\CurrentVersion\RunOnce;\CurrentVersion\RunServices</TargetObject>
        <TargetObject condition="contains any">\Active Setup\Installed Components;\Control Panel\Desktop\SCRNSAVE.EXE;\CurrentVersion\RunOnceEx</TargetObject>
        <TargetObject condition="contains any">\Policies\Explorer\Run;\Winlogon\Shell;\Winlogon\Userinit;\Winlogon\Notify;\Winlogon\Taskman</TargetObject>
        <TargetObject condition="contains any">\CurrentVersion\Windows\Load;UserInitMprLogonScript;AppInit_DLLs;AppCertDlls;\SilentProcessExit\</TargetObject>
        <TargetObject condition="contains any">\Command Processor\AutoRun;\Lsa\Security Packages;\Lsa\Authentication Packages</TargetObject>
        <TargetObject condition="contains any">\Lsa\Notification Packages;LsaDbExtPt;DirectoryServiceExtPt;ServerLevelPluginDll</TargetObject>
        <TargetObject condition="contains any">\W32Time\TimeProviders\;AutodialDLL;\Office test\;\AppCompatFlags\InstalledSDB\;COR_PROFILER_PATH</TargetObject>
        <TargetObject condition="contains any">\RDP-Tcp\InitialProgram;\rdpwd\StartupPrograms;\TelemetryController\Command;\Outlook\WebView\</TargetObject>
        <TargetObject condition="contains any">LoadMacroProviderOnBoot;\ms-settings\shell\;\mscfile\shell\;\ms-settings\CurVer</TargetObject>
        <TargetObject condition="contains any">\exefile\shell\runas\command;\Folder\shell\open\command;\Environment\windir</TargetObject>
        <TargetObject condition="contains any">\Launcher.SystemSettings\shell\;\App Paths\control.exe;\AppX82a6gwre4fdg3bt635tn5ctqjf8msdd2\shell\</TargetObject>
        <Rule groupRelation="and">
          <TargetObject condition="contains">\Image File Execution Options\</TargetObject>
          <TargetObject condition="contains any">\Debugger;\VerifierDlls</TargetObject>
        </Rule>
        <Rule groupRelation="and">
          <TargetObject condition="contains">\Services\</TargetObject>
          <TargetObject condition="contains any">\Start;\ImagePath;\FailureCommand;\ServiceDll</TargetObject>
        </Rule>
        <!-- All values that a shell or reg.exe sets. -->
        <Rule groupRelation="and">
          <EventType condition="is">SetValue</EventType>
          <Image condition="contains any">\cmd.exe;\powershell.exe;\pwsh.exe;\wscript.exe;\cscript.exe;\mshta.exe;\reg.exe</Image>
        </Rule>
      </RegistryEvent>
    </RuleGroup>
    <RuleGroup groupRelation="or">
      <RegistryEvent onmatch="exclude">
        <EventType condition="is">CreateKey</EventType>
      </RegistryEvent>
    </RuleGroup>

    <!-- 17 and 18: the pipes of tools for remote execution. -->
    <RuleGroup groupRelation="or">
      <PipeEvent onmatch="include">
        <PipeName condition="contains any">PSEXESVC;PAExec;RemComSvc;RemCom_communicaton;csexecsvc;winexesvc;BTOBTO;lsadump;cachedump</PipeName>
        <PipeName condition="contains any">wceservicepipe;RemCom_;\MSSE-;\postex_;\msagent_;-stdin;-stdout;-stderr</PipeName>
        <PipeName condition="contains any">\pipe\spoolss;\pipe\srvsvc;\pipe\epmapper</PipeName>
      </PipeEvent>
    </RuleGroup>

    <!-- 19 to 21: all WMI subscriptions. -->
    <RuleGroup groupRelation="or">
      <WmiEvent onmatch="exclude" />
    </RuleGroup>

    <!-- 22: all DNS queries, except for reverse lookups. -->
    <RuleGroup groupRelation="or">
      <DnsQuery onmatch="exclude">
        <QueryName condition="end with">.arpa.</QueryName>
        <QueryName condition="end with">.arpa</QueryName>
      </DnsQuery>
    </RuleGroup>

    <!-- 25: all altered process images. -->
    <RuleGroup groupRelation="or">
      <ProcessTampering onmatch="exclude" />
    </RuleGroup>
  </EventFiltering>
</Sysmon>
