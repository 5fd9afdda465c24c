# Switches on the Windows logs that Garrison's rules read. It switches nothing off, and you may run it again.
# A group policy overrides these local settings, so set the same values there if one applies.
#
#   -Directory   only add the audit entries (SACLs) to Active Directory; once in each domain

#Requires -RunAsAdministrator
param([switch]$Directory)
$ErrorActionPreference = 'Stop'
$everyone = [Security.Principal.SecurityIdentifier]'S-1-1-0'

function Invoke-Program($Program) {
    & $Program @args | Out-Null
    if ($LASTEXITCODE) { throw "$Program $args failed with $LASTEXITCODE" }
}

function Set-Value($Key, $Name, $Value) {
    if (-not (Test-Path $Key)) { New-Item $Key -Force | Out-Null }
    New-ItemProperty $Key -Name $Name -Value $Value -Force | Out-Null
}

function Add-AuditRule($Path, $Rule) {
    $acl = Get-Acl -Path $Path -Audit
    $acl.AddAuditRule($Rule)
    Set-Acl -Path $Path -AclObject $acl
}

function Add-DirectoryAudit($Name, [string]$Rights, [string]$Scope) {
    Add-AuditRule "AD:\$Name" ([DirectoryServices.ActiveDirectoryAuditRule]::new(
        $everyone, [DirectoryServices.ActiveDirectoryRights]$Rights, [Security.AccessControl.AuditFlags]::Success,
        [DirectoryServices.ActiveDirectorySecurityInheritance]$Scope))
}

if ($Directory) {
    Import-Module ActiveDirectory
    $root = Get-ADRootDSE
    $changes = 'CreateChild, WriteProperty, WriteDacl, WriteOwner'
    # 4662 for the rights of replication, and 5136 and 5137 for changed and new objects.
    Add-DirectoryAudit $root.defaultNamingContext 'ExtendedRight' 'None'
    Add-DirectoryAudit $root.defaultNamingContext $changes 'All'
    # Domain controllers and certificate templates. This part belongs to the forest, so it needs an enterprise admin.
    Add-DirectoryAudit $root.configurationNamingContext $changes 'All'
    'The directory has its audit entries.'
    return
}

# The audit policy. "auditpol /restore" would replace the whole policy, so each row is added on its own.
$isController = (Get-CimInstance Win32_ComputerSystem).DomainRole -ge 4
$policy = if ($isController) { 'garrison-audit-policy-dc.csv' } else { 'garrison-audit-policy.csv' }
foreach ($row in Import-Csv (Join-Path $PSScriptRoot $policy)) {
    $subcategory = '/subcategory:' + $row.'Subcategory GUID'
    if ([int]$row.'Setting Value' -band 1) { Invoke-Program auditpol.exe /set $subcategory '/success:enable' }
    if ([int]$row.'Setting Value' -band 2) { Invoke-Program auditpol.exe /set $subcategory '/failure:enable' }
}
Set-Value 'HKLM:\SYSTEM\CurrentControlSet\Control\Lsa' SCENoApplyLegacyAuditPolicy 1

# Command lines in the event 4688.
Set-Value 'HKLM:\SOFTWARE\Microsoft\Windows\CurrentVersion\Policies\System\Audit' ProcessCreationIncludeCmdLine_Enabled 1

# Script blocks (4104) and commands (4103, 800) of Windows PowerShell and PowerShell 7.
foreach ($key in 'HKLM:\SOFTWARE\Policies\Microsoft\Windows\PowerShell', 'HKLM:\SOFTWARE\Policies\Microsoft\PowerShellCore') {
    Set-Value "$key\ScriptBlockLogging" EnableScriptBlockLogging 1
    Set-Value "$key\ModuleLogging" EnableModuleLogging 1
    Set-Value "$key\ModuleLogging\ModuleNames" '*' '*'
}

# Changed values (4657) of the autostart keys, and of an empty key for "garrison agents selftest".
$setValue = [Security.AccessControl.RegistryAuditRule]::new($everyone, 'SetValue', 'None', 'None', 'Success')
$version = 'HKLM:\SOFTWARE\Microsoft\Windows\CurrentVersion'
foreach ($key in "$version\Run", "$version\RunOnce", 'HKLM:\SOFTWARE\GarrisonSelftest') {
    if (-not (Test-Path $key)) { New-Item $key | Out-Null }
    Add-AuditRule $key $setValue
}

# The log of scheduled tasks is off by default, and the security log holds only 20 MB.
Invoke-Program wevtutil.exe set-log 'Microsoft-Windows-TaskScheduler/Operational' '/enabled:true'
if ((Get-WinEvent -ListLog Security).MaximumSizeInBytes -lt 256MB) {
    Invoke-Program wevtutil.exe set-log Security "/maxsize:$(256MB)"
}
"The logs are switched on, with $policy."
