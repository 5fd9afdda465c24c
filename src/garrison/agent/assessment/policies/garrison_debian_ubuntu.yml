# Garrison's baseline for Debian and Ubuntu. Each check names the manual that describes its setting.
# It is not a CIS benchmark. The checks only read; they change nothing.

policy:
  id: garrison_debian_ubuntu
  file: garrison_debian_ubuntu.yml
  name: Garrison baseline for Debian and Ubuntu
  description: Settings of accounts, SSH, the kernel, packages and logging that suit most servers.
  references:
    - https://www.debian.org/doc/manuals/securing-debian-manual/
    - https://documentation.ubuntu.com/security/
  regex_type: pcre2

requirements:
  title: The host runs Debian, Ubuntu or a system that derives from them.
  condition: all
  rules:
    - 'f:/etc/os-release -> r:^ID(_LIKE)?=.*\b(debian|ubuntu)\b'

checks:
  - id: 900001
    title: Only root has the user id 0.
    rationale: Every account with this id has all rights, whatever its name is.
    remediation: Remove the other account, or give it an id of its own.
    references: ['https://manpages.debian.org/passwd.5']
    compliance:
      - nist_800_53: [AC.6]
    condition: none
    rules:
      - 'f:/etc/passwd -> r:^[^:]+:[^:]*:0+: && !r:^root:'

  - id: 900002
    title: No account has an empty password.
    rationale: Anybody can log in to such an account where PAM allows empty passwords.
    remediation: Set a password, or lock the account with passwd -l NAME.
    references: ['https://manpages.debian.org/shadow.5']
    compliance:
      - nist_800_53: [IA.5]
    condition: none
    rules:
      - 'f:/etc/passwd -> r:^[^:+]+::'
      - 'f:/etc/shadow -> r:^[^:+]+::'

  - id: 900003
    title: The file /etc/passwd holds no password hashes.
    rationale: All users can read this file and could guess the passwords offline.
    remediation: Run pwconv.
    references: ['https://manpages.debian.org/pwconv.8']
    compliance:
      - nist_800_53: [IA.5]
    condition: none
    rules:
      - 'f:/etc/passwd -> r:^[^:]+:[^:]{13,}:'

  - id: 900004
    title: No password is hashed with DES or MD5.
    rationale: An attacker who gets these hashes can guess the passwords quickly.
    remediation: Set the passwords of these accounts again with passwd NAME.
    references: ['https://manpages.debian.org/crypt.5']
    compliance:
      - nist_800_53: [IA.5]
    condition: none
    rules:
      - 'f:/etc/shadow -> r:^[^:]+:(\$1\$|[./0-9A-Za-z]{13}:)'

  - id: 900005
    title: Only root can change the lists of users and groups.
    rationale: A user who can write these files can become root.
    remediation: Run chown root /etc/passwd /etc/group and chmod 644 /etc/passwd /etc/group.
    references: ['https://manpages.debian.org/passwd.5']
    compliance:
      - nist_800_53: [AC.3]
    condition: all
    rules:
      - 'c:stat -L -c "%a %u" /etc/passwd -> r:^[46][04][04] 0$'
      - 'c:stat -L -c "%a %u" /etc/group -> r:^[46][04][04] 0$'

  - id: 900006
    title: Ordinary users cannot read the password hashes.
    rationale: A copy of the hashes allows guesses without any limit or log.
    remediation: Run chown root:shadow /etc/shadow and chmod 640 /etc/shadow.
    references: ['https://manpages.debian.org/shadow.5']
    compliance:
      - nist_800_53: [AC.3]
    condition: all
    rules:
      - 'c:stat -L -c "%a %u %G" /etc/shadow -> r:^([46][04])?0 0 (root|shadow)$'

  - id: 900007
    title: The group shadow has no members.
    rationale: Members of this group can read all password hashes.
    remediation: Run gpasswd -d NAME shadow for each member.
    references: ['https://wiki.debian.org/SystemGroups']
    compliance:
      - nist_800_53: [AC.6]
    condition: none
    rules:
      - 'f:/etc/group -> r:^shadow:[^:]*:[^:]*:\S'

  - id: 900008
    title: Other users cannot enter the home folder of root.
    rationale: The folder often holds keys and the history of commands.
    remediation: Run chmod 700 /root.
    references: ['https://manpages.debian.org/chmod.1']
    compliance:
      - nist_800_53: [AC.3]
    condition: all
    rules:
      - 'c:stat -L -c "%a %u" /root -> r:^[57][05]0 0$'

  - id: 900009
    title: sudo asks for a password before it runs arbitrary commands.
    rationale: Otherwise every program of that user can become root.
    remediation: Remove NOPASSWD from rules for ALL commands with visudo. Give the account a password first.
    references: ['https://manpages.debian.org/sudoers.5']
    compliance:
      - nist_800_53: [IA.11]
    condition: none
    rules:
      - 'f:/etc/sudoers -> r:^[^#]*NOPASSWD:\s*ALL\b'
      - 'd:/etc/sudoers.d -> r:\S -> r:^[^#]*NOPASSWD:\s*ALL\b'

  # sshd -T needs /run/sshd, which exists only while the service runs. The second rule is never true. Without
  # that folder it is undecided, so that the check is not applicable instead of failed.
  - id: 900101
    title: SSH refuses the password of root.
    rationale: Attackers try this account first, because every host has it.
    remediation: Set PermitRootLogin prohibit-password in /etc/ssh/sshd_config.d/00-baseline.conf, and reload ssh.
    references: ['https://manpages.debian.org/sshd_config.5']
    compliance:
      - nist_800_53: [AC.17]
    condition: any
    rules:
      - 'c:/usr/sbin/sshd -T -> r:^permitrootlogin (?!yes)'
      - 'd:/run/sshd -> no-such-file'

  - id: 900102
    title: SSH refuses passwords.
    rationale: Passwords can be guessed or reused from other sites; keys cannot be guessed.
    remediation: Test a login with a key first. Set PasswordAuthentication no in /etc/ssh/sshd_config.d/00-baseline.conf, and reload ssh.
    references: ['https://manpages.debian.org/sshd_config.5']
    compliance:
      - nist_800_53: [AC.17]
    condition: any
    rules:
      - 'c:/usr/sbin/sshd -T -> passwordauthentication no'
      - 'd:/run/sshd -> no-such-file'

  - id: 900103
    title: SSH refuses empty passwords.
    rationale: An account without a password would be open to the network.
    remediation: Set PermitEmptyPasswords no in /etc/ssh/sshd_config.d/00-baseline.conf, and reload ssh.
    references: ['https://manpages.debian.org/sshd_config.5']
    compliance:
      - nist_800_53: [AC.17]
    condition: any
    rules:
      - 'c:/usr/sbin/sshd -T -> permitemptypasswords no'
      - 'd:/run/sshd -> no-such-file'

  - id: 900104
    title: SSH does not trust other hosts to name their users.
    rationale: One broken host would open all hosts that trust it.
    remediation: Set HostbasedAuthentication no in /etc/ssh/sshd_config.d/00-baseline.conf, and reload ssh.
    references: ['https://manpages.debian.org/sshd_config.5']
    compliance:
      - nist_800_53: [AC.17]
    condition: any
    rules:
      - 'c:/usr/sbin/sshd -T -> hostbasedauthentication no'
      - 'd:/run/sshd -> no-such-file'

  - id: 900105
    title: SSH ignores environment files of users.
    rationale: Variables such as LD_PRELOAD can defeat a forced command.
    remediation: Set PermitUserEnvironment no in /etc/ssh/sshd_config.d/00-baseline.conf, and reload ssh.
    references: ['https://manpages.debian.org/sshd_config.5']
    compliance:
      - nist_800_53: [AC.17]
    condition: any
    rules:
      - 'c:/usr/sbin/sshd -T -> permituserenvironment no'
      - 'd:/run/sshd -> no-such-file'

  - id: 900106
    title: SSH allows at most six tries in one connection.
    rationale: More tries make guessing cheaper.
    remediation: Set MaxAuthTries 6 in /etc/ssh/sshd_config.d/00-baseline.conf, and reload ssh.
    references: ['https://manpages.debian.org/sshd_config.5']
    compliance:
      - nist_800_53: [AC.7]
    condition: any
    rules:
      - 'c:/usr/sbin/sshd -T -> n:^maxauthtries (\d+) compare <= 6'
      - 'd:/run/sshd -> no-such-file'

  - id: 900107
    title: SSH logs each login.
    rationale: Rules cannot find attacks that the server does not log.
    remediation: Set LogLevel VERBOSE in /etc/ssh/sshd_config.d/00-baseline.conf, and reload ssh.
    references: ['https://manpages.debian.org/sshd_config.5']
    compliance:
      - nist_800_53: [AU.12]
    condition: any
    rules:
      - 'c:/usr/sbin/sshd -T -> r:^loglevel (INFO|VERBOSE|DEBUG)'
      - 'd:/run/sshd -> no-such-file'

  - id: 900201
    title: The kernel places programs at random addresses.
    rationale: Known addresses make memory faults easier to exploit.
    remediation: Write kernel.randomize_va_space=2 into /etc/sysctl.d/99-baseline.conf, and run sysctl --system.
    references: ['https://docs.kernel.org/admin-guide/sysctl/kernel.html']
    compliance:
      - nist_800_53: [SI.16]
    condition: all
    rules:
      - 'f:/proc/sys/kernel/randomize_va_space -> n:^(\d+) compare >= 2'

  - id: 900202
    title: The kernel hides its addresses from ordinary users.
    rationale: Exploits of the kernel need these addresses.
    remediation: Write kernel.kptr_restrict=1 into /etc/sysctl.d/99-baseline.conf, and run sysctl --system.
    references: ['https://docs.kernel.org/admin-guide/sysctl/kernel.html']
    compliance:
      - nist_800_53: [SI.16]
    condition: all
    rules:
      - 'f:/proc/sys/kernel/kptr_restrict -> n:^(\d+) compare >= 1'

  - id: 900203
    title: Ordinary users cannot read the kernel's log.
    rationale: The log shows addresses and the activity of other users.
    remediation: Write kernel.dmesg_restrict=1 into /etc/sysctl.d/99-baseline.conf, and run sysctl --system.
    references: ['https://docs.kernel.org/admin-guide/sysctl/kernel.html']
    compliance:
      - nist_800_53: [CM.6]
    condition: all
    rules:
      - 'f:/proc/sys/kernel/dmesg_restrict -> n:^(\d+) compare >= 1'

  - id: 900204
    title: A process can debug only its own children.
    rationale: Otherwise one broken program can read the secrets of all programs of its user.
    remediation: Write kernel.yama.ptrace_scope=1 into /etc/sysctl.d/99-baseline.conf, and run sysctl --system.
    references: ['https://docs.kernel.org/admin-guide/LSM/Yama.html']
    compliance:
      - nist_800_53: [CM.6]
    condition: all
    rules:
      - 'f:/proc/sys/kernel/yama/ptrace_scope -> n:^(\d+) compare >= 1'

  - id: 900205
    title: Ordinary users cannot load BPF programs.
    rationale: Faults in the BPF verifier have often given root to local users.
    remediation: Write kernel.unprivileged_bpf_disabled=1 into /etc/sysctl.d/99-baseline.conf, and run sysctl --system.
    references: ['https://docs.kernel.org/admin-guide/sysctl/kernel.html']
    compliance:
      - nist_800_53: [CM.6]
    condition: all
    rules:
      - 'f:/proc/sys/kernel/unprivileged_bpf_disabled -> n:^(\d+) compare >= 1'

  - id: 900206
    title: The kernel restricts links to files of other users.
    rationale: A planted link can make a program of root overwrite any file.
    remediation: Write fs.protected_symlinks=1 and fs.protected_hardlinks=1 into /etc/sysctl.d/99-baseline.conf, and run sysctl --system.
    references: ['https://docs.kernel.org/admin-guide/sysctl/fs.html']
    compliance:
      - nist_800_53: [CM.6]
    condition: all
    rules:
      - 'f:/proc/sys/fs/protected_symlinks -> n:^(\d+) compare >= 1'
      - 'f:/proc/sys/fs/protected_hardlinks -> n:^(\d+) compare >= 1'

  - id: 900207
    title: The host uses SYN cookies.
    rationale: A flood of half-open connections would lock out real clients.
    remediation: Write net.ipv4.tcp_syncookies=1 into /etc/sysctl.d/99-baseline.conf, and run sysctl --system.
    references: ['https://docs.kernel.org/networking/ip-sysctl.html']
    compliance:
      - nist_800_53: [SC.5]
    condition: all
    rules:
      - 'f:/proc/sys/net/ipv4/tcp_syncookies -> n:^(\d+) compare >= 1'

  - id: 900208
    title: The host ignores ICMP redirects.
    rationale: A neighbor in the network could divert the host's traffic.
    remediation: Write net.ipv4.conf.all.accept_redirects=0 and net.ipv4.conf.default.accept_redirects=0 into /etc/sysctl.d/99-baseline.conf, and run sysctl --system.
    references: ['https://docs.kernel.org/networking/ip-sysctl.html']
    compliance:
      - nist_800_53: [SC.7]
    condition: all
    rules:
      - 'f:/proc/sys/net/ipv4/conf/all/accept_redirects -> n:^(\d+) compare == 0'
      - 'f:/proc/sys/net/ipv4/conf/default/accept_redirects -> n:^(\d+) compare == 0'

  - id: 900209
    title: The host refuses packets that choose their own route.
    rationale: Such packets can get around filters.
    remediation: Write net.ipv4.conf.all.accept_source_route=0 into /etc/sysctl.d/99-baseline.conf, and run sysctl --system.
    references: ['https://docs.kernel.org/networking/ip-sysctl.html']
    compliance:
      - nist_800_53: [SC.7]
    condition: all
    rules:
      - 'f:/proc/sys/net/ipv4/conf/all/accept_source_route -> n:^(\d+) compare == 0'

  - id: 900301
    title: APT refuses packages without a valid signature.
    rationale: Anybody between the host and its mirror could install software as root.
    remediation: Remove AllowUnauthenticated and AllowInsecureRepositories from the files in /etc/apt.
    references: ['https://manpages.debian.org/apt-secure.8']
    compliance:
      - nist_800_53: [SI.7]
    condition: none
    rules:
      - 'c:apt-config dump -> r:(?i)::Allow(Unauthenticated|InsecureRepositories) "(1|true|yes|on)"'

  - id: 900302
    title: No package source is exempt from signatures.
    rationale: The option trusted switches all checks of that source off.
    remediation: Remove the option trusted, and name the source's key with signed-by.
    references: ['https://manpages.debian.org/sources.list.5']
    compliance:
      - nist_800_53: [SI.7]
    condition: none
    rules:
      - 'd:/etc/apt -> .list$|.sources$ -> r:(?i)^[^#]*\btrusted(=|:\s*)yes'

  - id: 900303
    title: Security updates are installed automatically.
    rationale: Attacks on a known fault often begin within days.
    remediation: Install unattended-upgrades, and run dpkg-reconfigure unattended-upgrades.
    references: ['https://wiki.debian.org/UnattendedUpgrades']
    compliance:
      - nist_800_53: [SI.2]
    condition: all
    rules:
      - 'f:/usr/bin/unattended-upgrade'
      - 'c:apt-config dump -> r:^APT::Periodic::Unattended-Upgrade "([1-9]|always)'

  - id: 900304
    title: No update waits for a restart.
    rationale: The old kernel or library stays in use until the host restarts.
    remediation: Restart the host.
    references: ['https://www.debian.org/doc/debian-policy/ch-opersys.html']
    compliance:
      - nist_800_53: [SI.2]
    condition: none
    rules:
      - 'f:/run/reboot-required'

  - id: 900305
    title: No server for telnet or rsh is installed.
    rationale: These protocols send passwords in clear text.
    remediation: Remove the packages telnetd, inetutils-telnetd and rsh-server, and use SSH.
    references: ['https://www.debian.org/doc/manuals/securing-debian-manual/sec-services.en.html']
    compliance:
      - nist_800_53: [CM.7]
    condition: none
    rules:
      - 'f:/usr/sbin/telnetd,/usr/sbin/in.telnetd,/usr/sbin/in.rshd,/usr/sbin/in.rlogind'

  - id: 900401
    title: AppArmor or SELinux is active.
    rationale: Their profiles limit what a broken service can reach.
    remediation: Install apparmor, remove apparmor=0 from the kernel's command line, and restart.
    references: ['https://manpages.debian.org/apparmor.7']
    compliance:
      - nist_800_53: [AC.3]
    condition: any
    rules:
      - 'd:/sys/kernel/security/apparmor'
      - 'f:/sys/fs/selinux/enforce'

  - id: 900402
    title: Logs survive a restart.
    rationale: An investigation needs the logs from before the last start.
    remediation: Create /var/log/journal and restart systemd-journald, or install rsyslog.
    references: ['https://manpages.debian.org/journald.conf.5']
    compliance:
      - nist_800_53: [AU.11]
    condition: any
    rules:
      - 'd:/var/log/journal'
      - 'p:rsyslogd'
      - 'p:syslog-ng'

  - id: 900403
    title: The audit daemon runs.
    rationale: Only audit can tell which user and which program changed a file.
    remediation: Install auditd.
    references: ['https://manpages.debian.org/auditd.8']
    compliance:
      - nist_800_53: [AU.12]
    condition: all
    rules:
      - 'p:auditd'

  - id: 900404
    title: A service keeps the clock right.
    rationale: Events of several hosts can be ordered only when their clocks agree.
    remediation: Install systemd-timesyncd or chrony.
    references: ['https://manpages.debian.org/systemd-timesyncd.8']
    compliance:
      - nist_800_53: [AU.8]
    condition: all
    rules:
      - 'p:r:^(systemd-timesyn|chronyd$|ntpd$)'

  - id: 900405
    title: Users cannot replace the temporary files of others.
    rationale: Without the sticky bit, any user can swap a file that a program of root is about to use.
    remediation: Run chmod 1777 /tmp /var/tmp.
    references: ['https://manpages.debian.org/inode.7']
    compliance:
      - nist_800_53: [AC.3]
    condition: none
    rules:
      - 'c:stat -L -c %A /tmp /var/tmp -> r:^d.{7}w[x-]$'
