<!-- Docker, containerd, podman, the kubelet, and the audit log of the Kubernetes API. -->

<group name="syslog,containers,docker,">
  <rule id="202000" level="1" accuracy="0" noalert="1">
    <decoded_as>container-engine</decoded_as>
    <description>Container engine: all messages.</description>
  </rule>

  <rule id="202001" level="4">
    <if_sid>202000</if_sid>
    <field name="severity" type="pcre2">^(?:error|warning)$</field>
    <regex type="pcre2">level=error </regex>
    <throttle timeframe="3600">message</throttle>
    <description>Container engine: an error: $(message)</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202002" level="8">
    <if_sid>202000</if_sid>
    <field name="severity" type="pcre2">^(?:fatal|panic)$</field>
    <description>Container engine: fatal error: $(message)</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202003" level="8">
    <if_sid>202000</if_sid>
    <regex type="pcre2">(?i)(?:API is accessible on http://|bound? to (?:an )?IP address without --tlsverify|Binding to IP address .{0,64}without --tlsverify)</regex>
    <description>Container engine: its API listens on the network without protection.</description>
    <mitre>
      <id>T1609</id>
    </mitre>
    <group>misconfiguration,pci_dss_2.2,nist_800_53_CM.1,</group>
  </rule>

  <rule id="202004" level="5">
    <if_sid>202001</if_sid>
    <regex type="pcre2">(?i)(?:manifest unknown|pull access denied|Not continuing with pull)</regex>
    <throttle timeframe="3600">message</throttle>
    <description>Container engine: an image could not be pulled.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202005" level="6">
    <if_sid>202000</if_sid>
    <field name="message" type="pcre2">^TaskOOM event</field>
    <throttle timeframe="3600">message?</throttle>
    <description>Container engine: a container ran out of memory.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202007" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <program_name>^dockerd$|^containerd$</program_name>
    <description>Container engine in JSON: all messages.</description>
  </rule>

  <rule id="202006" level="4">
    <if_sid>202007</if_sid>
    <field name="level" type="osmatch">^error$|^fatal$|^panic$</field>
    <throttle timeframe="3600">msg</throttle>
    <description>Container engine: an error: $(msg)</description>
    <group>service_availability,</group>
  </rule>
</group>

<group name="syslog,containers,podman,">
  <rule id="202020" level="1" accuracy="0" noalert="1">
    <decoded_as>podman</decoded_as>
    <description>podman: all messages.</description>
  </rule>

  <rule id="202021" level="3">
    <if_sid>202020</if_sid>
    <action type="pcre2">^start$</action>
    <field name="object" type="pcre2">^container$</field>
    <description>podman: the container $(container) of $(image) was started.</description>
    <mitre>
      <id>T1610</id>
    </mitre>
    <group>container_started,</group>
  </rule>

  <rule id="202022" level="3">
    <if_sid>202020</if_sid>
    <action type="pcre2">^(?:died|stop|kill|remove)$</action>
    <field name="object" type="pcre2">^container$</field>
    <description>podman: the container $(container) of $(image) ended or was removed.</description>
    <group>container_stopped,</group>
  </rule>

  <rule id="202023" level="5">
    <if_sid>202020</if_sid>
    <action type="pcre2">^exec$</action>
    <field name="object" type="pcre2">^container$</field>
    <description>podman: a command was run in the container $(container) of $(image).</description>
    <mitre>
      <id>T1609</id>
    </mitre>
    <group>container_exec,</group>
  </rule>

  <rule id="202024" level="3">
    <if_sid>202020</if_sid>
    <action type="pcre2">^(?:pull|remove|build)$</action>
    <field name="object" type="pcre2">^image$</field>
    <description>podman: an image was pulled or removed.</description>
    <group>config_changed,</group>
  </rule>
</group>

<group name="syslog,containers,kubelet,">
  <rule id="202030" level="1" accuracy="0" noalert="1">
    <decoded_as>kubelet</decoded_as>
    <description>kubelet: all messages.</description>
  </rule>

  <rule id="202031" level="3">
    <if_sid>202030</if_sid>
    <field name="severity" type="pcre2">^[EF]$</field>
    <throttle timeframe="3600" />
    <description>kubelet: an error.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202032" level="5">
    <if_sid>202031</if_sid>
    <match>CrashLoopBackOff|back-off</match>
    <throttle timeframe="3600">pod</throttle>
    <description>kubelet: a container of $(pod) does not stay up.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202033" level="5">
    <if_sid>202031</if_sid>
    <match>ImagePullBackOff|ErrImagePull</match>
    <throttle timeframe="3600">pod</throttle>
    <description>kubelet: an image of $(pod) cannot be pulled.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202034" level="7">
    <if_sid>202031</if_sid>
    <match>Unable to authenticate the request</match>
    <throttle timeframe="3600" />
    <description>kubelet: a request without valid credentials was refused.</description>
    <mitre>
      <id>T1613</id>
    </mitre>
    <group>authentication_failed,access_denied,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202035" level="7">
    <if_sid>202030</if_sid>
    <regex type="pcre2">(?i)eviction manager: (?:must evict|attempting to reclaim)</regex>
    <description>kubelet: the node is short of resources and evicts pods.</description>
    <group>service_availability,</group>
  </rule>
</group>

<group name="kubernetes,audit,">
  <rule id="202050" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"audit.k8s.io/|"auditID"</match>
    <field name="stage" type="pcre2">^Response(?:Complete|Started)$</field>
    <alias name="srcip">sourceIPs</alias>
    <alias name="srcuser">user.username</alias>
    <alias name="action">verb</alias>
    <description>Kubernetes: all answered requests of the audit log.</description>
  </rule>

  <!-- A deletion or a subresource such as `exec` may ignore the parameter, so it must not hide them. -->
  <rule id="207120" level="0">
    <if_sid>202050</if_sid>
    <field name="requestURI" type="pcre2">^[^?]*\?(?:.*\x26)?dryRun=All(?:\x26|$)</field>
    <field name="verb" type="osmatch">^create$|^update$|^patch$</field>
    <field name="responseStatus.code" type="pcre2">^2\d\d$</field>
    <field name="user.username" type="pcre2" negate="yes">^system:anonymous$</field>
    <regex type="pcre2" negate="yes">"subresource" ?:</regex>
    <description>Kubernetes: a dry run, which changes nothing.</description>
  </rule>

  <rule id="202051" level="7">
    <if_sid>202050</if_sid>
    <field name="objectRef.resource" type="pcre2">^pods$</field>
    <field name="objectRef.subresource" type="pcre2">^(?:exec|attach|portforward|ephemeralcontainers)$</field>
    <field name="responseStatus.code" type="pcre2">^(?:101|2\d\d)$</field>
    <throttle timeframe="3600">auditID, srcuser?, requestURI?</throttle>
    <description>Kubernetes: $(user.username) opened a shell or a connection into the pod $(objectRef.name).</description>
    <mitre>
      <id>T1609</id>
    </mitre>
    <group>container_exec,pci_dss_10.2.2,</group>
  </rule>

  <rule id="202052" level="5">
    <if_sid>202050</if_sid>
    <field name="responseStatus.code" type="pcre2">^403$</field>
    <throttle timeframe="3600" series="kubernetes">srcuser</throttle>
    <description>Kubernetes: $(user.username) was refused: $(verb) $(objectRef.resource).</description>
    <mitre>
      <id>T1613</id>
    </mitre>
    <group>access_denied,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202053" level="10" frequency="10" timeframe="120">
    <if_matched_sid>202052</if_matched_sid>
    <same_field>user.username</same_field>
    <throttle timeframe="3600" series="kubernetes">srcuser</throttle>
    <description>Kubernetes: $(user.username) was refused repeatedly; somebody may be probing the rights of the account.</description>
    <mitre>
      <id>T1613</id>
      <id>T1087</id>
    </mitre>
    <group>access_denied,recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="202054" level="5">
    <if_sid>202050</if_sid>
    <field name="responseStatus.code" type="pcre2">^401$</field>
    <throttle timeframe="3600">srcip</throttle>
    <description>Kubernetes: a request without valid credentials was refused.</description>
    <mitre>
      <id>T1078</id>
    </mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202055" level="10">
    <if_sid>202050</if_sid>
    <field name="user.username" type="pcre2">^system:anonymous$</field>
    <field name="responseStatus.code" type="pcre2">^2\d\d$</field>
    <regex type="pcre2">"requestURI" ?: ?"/(?!(?:healthz|livez|readyz|version)\b|api/v1/namespaces/kube-public/configmaps/cluster-info[?"])</regex>
    <description>Kubernetes: a request without any login was granted: $(verb) $(requestURI).</description>
    <mitre>
      <id>T1190</id>
    </mitre>
    <group>attack,misconfiguration,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="202056" level="8">
    <if_sid>202050</if_sid>
    <field name="objectRef.resource" type="pcre2">^(?:cluster)?rolebindings$</field>
    <field name="verb" type="pcre2">^(?:create|update|patch)$</field>
    <field name="responseStatus.code" type="pcre2">^2\d\d$</field>
    <description>Kubernetes: $(user.username) granted rights: $(verb) $(objectRef.resource) $(objectRef.name).</description>
    <mitre>
      <id>T1098.006</id>
    </mitre>
    <group>account_changed,pci_dss_10.2.5,nist_800_53_AC.2,nist_800_53_AC.6,</group>
  </rule>

  <rule id="202057" level="3">
    <if_sid>202056</if_sid>
    <field name="user.username" type="pcre2">^system:(?:apiserver|masters|kube-controller-manager|serviceaccount:kube-system:)</field>
    <description>Kubernetes: controllers of the cluster itself manage rights.</description>
    <group>account_changed,</group>
  </rule>

  <rule id="202058" level="5">
    <if_sid>202050</if_sid>
    <field name="objectRef.resource" type="pcre2">^secrets$</field>
    <field name="verb" type="pcre2">^(?:get|list|watch)$</field>
    <field name="responseStatus.code" type="pcre2">^2\d\d$</field>
    <field name="user.username" type="pcre2">^(?!system:)</field>
    <description>Kubernetes: $(user.username) read secrets of $(objectRef.namespace).</description>
    <mitre>
      <id>T1552.007</id>
    </mitre>
    <group>secrets,pci_dss_10.2.1,</group>
  </rule>

  <rule id="202059" level="10">
    <if_sid>202050</if_sid>
    <field name="verb" type="pcre2">^(?:create|update|patch)$</field>
    <field name="responseStatus.code" type="pcre2">^2\d\d$</field>
    <field name="user.username" type="pcre2" negate="yes">^(?:system:(?:node:|bootstrap:|apiserver$|addon-manager$|(?:k3s|rke2)-|kube-|serviceaccount:kube-system:)|eks:|aksService$)</field>
    <field name="objectRef.resource" type="pcre2">^(?:pods|deployments|daemonsets|statefulsets|replicasets|replicationcontrollers|jobs|cronjobs)$</field>
    <regex type="pcre2">"(?:privileged|hostPID|hostNetwork|hostIPC)" ?: ?true|"add" ?: ?\[[^\]]{0,200}"(?:ALL|SYS_ADMIN|SYS_MODULE|SYS_PTRACE)"|"hostPath" ?: ?\{ ?"path" ?: ?"/(?:(?:etc|proc|root|var/lib/kubelet)/?|[\w/]{0,40}\.sock)?"</regex>
    <description>Kubernetes: $(user.username) made a pod with the rights of its host.</description>
    <mitre>
      <id>T1610</id>
      <id>T1611</id>
    </mitre>
    <group>attack,pci_dss_11.4,nist_800_53_AC.6,</group>
  </rule>

  <rule id="202060" level="5">
    <if_sid>202050</if_sid>
    <field name="objectRef.resource" type="pcre2">^events$</field>
    <field name="verb" type="pcre2">^delete(?:collection)?$</field>
    <field name="responseStatus.code" type="pcre2">^2\d\d$</field>
    <field name="user.username" type="pcre2">^(?!system:)</field>
    <description>Kubernetes: $(user.username) deleted events, which hides traces.</description>
    <mitre>
      <id>T1070</id>
    </mitre>
    <group>audit_tampering,pci_dss_10.5,</group>
  </rule>

  <rule id="202061" level="3">
    <if_sid>202050</if_sid>
    <field name="objectRef.resource" type="pcre2">^(?:daemonsets|deployments|cronjobs|statefulsets|mutatingwebhookconfigurations|validatingwebhookconfigurations)$</field>
    <field name="verb" type="pcre2">^(?:create|delete)$</field>
    <field name="responseStatus.code" type="pcre2">^2\d\d$</field>
    <field name="user.username" type="pcre2" negate="yes">^(?:system:(?:node:|bootstrap:|apiserver$|addon-manager$|(?:k3s|rke2)-|kube-|serviceaccount:kube-system:)|eks:|aksService$)</field>
    <description>Kubernetes: $(user.username) changed $(objectRef.resource) $(objectRef.name) ($(verb)).</description>
    <mitre>
      <id>T1610</id>
    </mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="202062" level="4" noalert="1">
    <if_sid>202050</if_sid>
    <field name="verb" type="osmatch">^create$|^update$|^patch$|^delete$|^deletecollection$</field>
    <field name="responseStatus.code" type="pcre2">^2\d\d$</field>
    <field name="user.username" type="pcre2" negate="yes">^(?:system:(?:node:|bootstrap:|apiserver$|addon-manager$|(?:k3s|rke2)-|kube-|serviceaccount:kube-system:)|eks:|aksService$)</field>
    <description>Kubernetes: all changes from outside the control plane.</description>
  </rule>

  <rule id="202063" level="6">
    <if_sid>202062</if_sid>
    <field name="objectRef.resource" type="osmatch">^roles$|^clusterroles$|^rolebindings$|^clusterrolebindings$|^serviceaccounts$|^certificatesigningrequests$</field>
    <throttle timeframe="3600">srcuser, verb, requestURI?, objectRef.name?</throttle>
    <description>Kubernetes: $(srcuser) changed roles or credentials: $(verb) $(objectRef.resource) $(objectRef.name).</description>
    <mitre><id>T1098.006</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="202064" level="6">
    <if_sid>202062</if_sid>
    <field name="objectRef.resource" type="osmatch">^networkpolicies$|^mutatingwebhookconfigurations$|^validatingwebhookconfigurations$|^validatingadmissionpolicies$|^validatingadmissionpolicybindings$</field>
    <throttle timeframe="3600">srcuser, verb, requestURI?, objectRef.name?</throttle>
    <description>Kubernetes: $(srcuser) changed a network or admission policy: $(verb) $(objectRef.name).</description>
    <mitre><id>T1562.001</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="202065" level="6">
    <if_sid>202062</if_sid>
    <field name="objectRef.namespace" type="osmatch">^kube-system$</field>
    <field name="objectRef.resource" type="osmatch">^pods$|^daemonsets$|^deployments$|^cronjobs$|^configmaps$|^secrets$</field>
    <throttle timeframe="3600">srcuser, verb, requestURI?, objectRef.name?</throttle>
    <description>Kubernetes: $(srcuser) changed kube-system: $(verb) $(objectRef.resource) $(objectRef.name).</description>
    <mitre><id>T1610</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="202066" level="5">
    <if_sid>202062</if_sid>
    <regex type="pcre2">"hostPath" ?:|"type" ?: ?"NodePort"</regex>
    <field name="verb" type="osmatch">^create$</field>
    <throttle timeframe="3600">srcuser, verb, requestURI?, objectRef.name?</throttle>
    <description>Kubernetes: $(srcuser) gave $(objectRef.name) a folder or a port of the host.</description>
    <mitre><id>T1611</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="202067" level="5">
    <if_sid>202062</if_sid>
    <field name="verb" type="osmatch">^delete$|^deletecollection$</field>
    <field name="objectRef.resource" type="osmatch">^namespaces$|^nodes$|^persistentvolumes$|^secrets$|^customresourcedefinitions$</field>
    <throttle timeframe="3600">srcuser, verb, requestURI?, objectRef.name?</throttle>
    <description>Kubernetes: $(srcuser) deleted $(objectRef.resource) $(objectRef.name).</description>
    <mitre><id>T1485</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="202068" level="10">
    <if_sid>202056</if_sid>
    <field name="requestObject.roleRef.name" type="osmatch">^cluster-admin$</field>
    <field name="user.username" type="pcre2" negate="yes">^(?:system:(?:node:|bootstrap:|apiserver$|addon-manager$|(?:k3s|rke2)-|kube-|serviceaccount:kube-system:)|eks:|aksService$)</field>
    <description>Kubernetes: $(srcuser) granted the role cluster-admin.</description>
    <mitre><id>T1098.006</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="202069" level="2">
    <if_sid>202065, 202067</if_sid>
    <field name="user.username" type="pcre2">^system:serviceaccount:</field>
    <field name="objectRef.resource" type="pcre2">^(?:configmaps|secrets)$</field>
    <field name="verb" type="pcre2">^(?:update|patch|delete)$</field>
    <field name="objectRef.name" type="pcre2" negate="yes">^(?:aws-auth|coredns|kube-proxy|bootstrap-token-)</field>
    <description>Kubernetes: the controller $(srcuser) maintained $(objectRef.resource).</description>
  </rule>

  <rule id="202070" level="2">
    <if_sid>202063</if_sid>
    <field name="objectRef.subresource" type="osmatch">^token$</field>
    <regex type="pcre2">^(?>.*?"username" ?: ?")system:serviceaccount:([\w-]+):(?>.*?"objectRef" ?:)[^}]*"namespace" ?: ?"\1"</regex>
    <description>Kubernetes: $(srcuser) requested a token in its own namespace.</description>
  </rule>

  <rule id="202071" level="7">
    <if_sid>202050</if_sid>
    <field name="objectRef.resource" type="osmatch">^nodes$</field>
    <field name="objectRef.subresource" type="osmatch">^proxy$</field>
    <field name="responseStatus.code" type="pcre2">^(?:101|2\d\d)$</field>
    <field name="requestURI" type="pcre2" negate="yes">^/api/v1/nodes/[^/]+/proxy/(?:metrics|stats|healthz)[\w/]*$</field>
    <throttle timeframe="3600">srcuser, requestURI</throttle>
    <description>Kubernetes: $(srcuser) called the kubelet of $(objectRef.name) directly.</description>
    <group>container_exec,</group>
  </rule>
</group>

<!-- Events of Docker, from the agent's docker-listener module or from `docker events` in JSON. -->
<group name="containers,docker,">
  <rule id="202010" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <regex type="pcre2">"timeNano" ?:|"integration" ?: ?"docker"</regex>
    <alias name="action">docker.Action, Action, docker.status, status</alias>
    <alias name="container">docker.Actor.Attributes.name, Actor.Attributes.name</alias>
    <description>Docker: all events.</description>
  </rule>

  <rule id="202011" level="3">
    <if_sid>202010</if_sid>
    <action type="osmatch">^create$|^start$|^stop$|^die$|^destroy$|^pull$|^push$|^delete$|^commit$|^export$</action>
    <throttle timeframe="3600">action, container</throttle>
    <description>Docker: $(action) $(container).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="202012" level="5">
    <if_sid>202010</if_sid>
    <action type="pcre2">^exec_start</action>
    <throttle timeframe="3600">container, action</throttle>
    <description>Docker: a command ran in the container $(container): $(action).</description>
    <mitre><id>T1609</id></mitre>
  </rule>

  <rule id="202013" level="6">
    <if_sid>202010</if_sid>
    <action type="osmatch">^oom$|^health_status: unhealthy$</action>
    <throttle timeframe="3600">container</throttle>
    <description>Docker: the container $(container) is unhealthy or out of memory.</description>
    <group>service_availability,</group>
  </rule>
</group>
