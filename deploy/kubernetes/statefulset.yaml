apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: garrison
spec:
  replicas: 3
  serviceName: garrison-nodes
  podManagementPolicy: Parallel  # the first node needs a second one for a majority
  minReadySeconds: 60  # a restarted member gets its name and catches up before the next one stops
  selector:
    matchLabels: {app.kubernetes.io/name: garrison}
  template:
    metadata:
      labels: {app.kubernetes.io/name: garrison}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 1514
        runAsGroup: 1514
        fsGroup: 1514
        fsGroupChangePolicy: OnRootMismatch  # keeps the modes of private keys
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: garrison}
      containers:
        - name: manager
          image: garrison
          imagePullPolicy: IfNotPresent
          args:
            - manager
            - --node-name=$(POD_NAME)
            - --nodes=garrison-0.garrison-nodes,garrison-1.garrison-nodes,garrison-2.garrison-nodes
            - --key-file=/secrets/key
            - --password-file=/secrets/password
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 4Gi}
          # The API answers these checks without a password only on loopback, so they are commands.
          startupProbe:
            exec: {command: [garrison-health, alive]}
            periodSeconds: 5
            timeoutSeconds: 15
            failureThreshold: 60
          livenessProbe:
            exec: {command: [garrison-health, alive]}
            periodSeconds: 30
            timeoutSeconds: 15
            failureThreshold: 4
          readinessProbe:
            exec: {command: [garrison-health]}
            periodSeconds: 10
            timeoutSeconds: 15
          volumeMounts:
            - {name: home, mountPath: /var/lib/garrison}
            - {name: logs, mountPath: /var/lib/garrison/logs}
            - {name: rules, mountPath: /config/rules, readOnly: true}
            - {name: secrets, mountPath: /secrets, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: rules
          configMap: {name: garrison-rules}
        - name: secrets
          secret: {secretName: garrison}
        - name: tmp
          emptyDir: {}
  # Alerts have a volume of their own, so that they cannot fill the disk of the engine.
  volumeClaimTemplates:
    - metadata: {name: home}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
    - metadata: {name: logs}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: garrison
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: garrison}
