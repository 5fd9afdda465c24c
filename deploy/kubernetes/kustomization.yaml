# Three manager nodes. They need the Secret `garrison` with `key` and `password`. See docs/install.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [statefulset.yaml, services.yaml]
images:
  - name: garrison
    newName: localhost/garrison  # the name of the image in your registry
configMapGenerator:
  - name: garrison-rules
    files: [site_rules.xml]
    options:
      disableNameSuffixHash: true  # the nodes load a changed file without a restart
