<!--
  Container engines and Kubernetes:
    dockerd[411]: time="2026-11-25T10:00:00.1Z" level=error msg="Handler for POST /v1.41/containers/create returned error: ..."
    podman[411]: 2026-11-25 10:00:00.1 +0000 UTC m=+0.05 container start 0123456789ab (image=images.example.org/library/nginx:1, name=web)
    kubelet[411]: E1125 10:00:00.123456     411 pod_workers.go:1300] "Error syncing pod, skipping" err="failed to ..."
  The audit log of the Kubernetes API is JSON; the JSON decoder reads it.
-->
<!-- Test lines: written for Docker 28 and containerd 2. -->

<decoder name="container-engine">
  <program_name type="pcre2">^(?:dockerd|docker|containerd|docker\.dockerd|dockerd-rootless\.sh|crio)$</program_name>
  <prematch type="pcre2">^time="[^"]*" level=</prematch>
</decoder>

<!-- Their own files. Nine digits after the second tell them from most other logs in this style. -->
<decoder name="container-engine">
  <prematch type="pcre2">^time="[\dT:-]{19}\.\d{9}[^"]*" level=</prematch>
</decoder>

<decoder name="our-container-engine-fields">
  <parent>container-engine</parent>
  <regex type="pcre2">^time="[^"]*" level=([a-z]+) msg="([^"\\]*(?:\\.[^"\\]*)*)"</regex>
  <order>severity, message</order>
</decoder>

<decoder name="podman">
  <program_name type="pcre2">^podman$</program_name>
</decoder>

<decoder name="our-podman-event">
  <parent>podman</parent>
  <prematch type="pcre2"> (?:container|image|pod|volume) [a-z]+ [0-9a-f]{12,64}\b</prematch>
  <regex type="pcre2"> (container|image|pod|volume) ([a-z]+) ([0-9a-f]{12,64})\b</regex>
  <order>object, action, container_id</order>
</decoder>

<decoder name="our-podman-event">
  <parent>podman</parent>
  <regex type="pcre2"> \(image=([^,)]*), name=([^,)]*)</regex>
  <order>image, container</order>
</decoder>

<decoder name="kubelet">
  <program_name type="pcre2">^(?:kubelet|k3s|hyperkube)$</program_name>
</decoder>

<decoder name="our-kubelet-line">
  <parent>kubelet</parent>
  <prematch type="pcre2">^[IWEF]\d{4} \d\d:\d\d:\d\d\.\d+ +\d+ \S+\] </prematch>
  <regex type="pcre2">^([IWEF])\d{4} </regex>
  <order>severity</order>
</decoder>

<decoder name="our-kubelet-line">
  <parent>kubelet</parent>
  <regex type="pcre2"> pod="([^"]*)"</regex>
  <order>pod</order>
</decoder>
