# A three-member cluster without TLS, for any namespace:
#
#   kubectl apply -n my-namespace -f detcd.yaml
#
# Once it is ready, forbid a second bootstrap, which would serve an empty store:
#
#   kubectl patch -n my-namespace configmap detcd -p '{"data":{"initial-cluster-state":"existing"}}'
#
# The image is not public yet: build it with `make image`, and load it (deploy/README.md).
# Give clients all endpoints from the ConfigMap, or else http://detcd-client:2379.
# For continuous backup, first create a Secret detcd-backup with ETCD_BACKUP_TO and the credentials.
# For TLS and scaling, use the Helm chart, from which this file is generated: docs/kubernetes.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: detcd
  labels:
    app.kubernetes.io/name: detcd
data:
  endpoints: http://detcd-0.detcd:2379,http://detcd-1.detcd:2379,http://detcd-2.detcd:2379
  recovery: ""
  replicas: "3"
  tls: "off"
  pod-template: "75e6868ad7d8fe40"
---
apiVersion: v1
kind: Service
metadata:
  name: detcd
  labels:
    app.kubernetes.io/name: detcd
spec:
  # Headless service. Members need each other's DNS names before they can become ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: detcd
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  name: detcd-client
  labels:
    app.kubernetes.io/name: detcd
spec:
  # For clients that take one address. They cannot leave a member that is cut off.
  selector:
    app.kubernetes.io/name: detcd
  ports:
    - {name: client, port: 2379, targetPort: client}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: detcd
  labels:
    app.kubernetes.io/name: detcd
spec:
  serviceName: detcd
  replicas: 3
  # A bootstrap needs all pods, and readiness a quorum, so the pods must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: detcd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: detcd
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: detcd
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: detcd
      containers:
        - name: detcd
          image: "ghcr.io/detcd/detcd:0.5.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          command: [/usr/local/bin/detcd]
          args:
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/detcd/data
            - --initial-cluster=detcd-0=http://detcd-0.detcd.$(POD_NAMESPACE).svc:2380,detcd-1=http://detcd-1.detcd.$(POD_NAMESPACE).svc:2380,detcd-2=http://detcd-2.detcd.$(POD_NAMESPACE).svc:2380
            - --initial-cluster-token=detcd.$(POD_NAMESPACE)
            - --initial-advertise-peer-urls=http://$(POD_NAME).detcd.$(POD_NAMESPACE).svc:2380
            - --advertise-client-urls=http://$(POD_NAME).detcd.$(POD_NAMESPACE).svc:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - "--auto-compaction-retention=1h"
            - --repair-from-peers=true
            - --learner-auto-promote=true
            - --max-learners=6
          envFrom:
            - secretRef:
                name: "detcd-backup"
                optional: true
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: ETCD_INITIAL_CLUSTER_STATE
              valueFrom:
                configMapKeyRef: {name: detcd, key: initial-cluster-state, optional: true}
            - {name: ETCD_RECOVER_FILE, value: /etc/detcd/release/recovery}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # Allow ten minutes to load a large data set.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 3
          # Serve until the Services have stopped sending new connections here.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /var/lib/detcd}
            - {name: release, mountPath: /etc/detcd/release, readOnly: true}
            - {name: identity, mountPath: /etc/detcd/identity, readOnly: true}
      volumes:
        # A recovery reaches running pods through these two, as it cannot wait for a rolling update.
        - name: release
          configMap: {name: detcd}
        - name: identity
          secret: {secretName: detcd-recovery, optional: true}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: detcd
  labels:
    app.kubernetes.io/name: detcd
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: detcd
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: detcd
  labels:
    app.kubernetes.io/name: detcd
spec:
  # The peer port bypasses authentication, so only members may reach it. The cluster's network
  # plugin must enforce NetworkPolicies.
  podSelector:
    matchLabels:
      app.kubernetes.io/name: detcd
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: detcd
      ports:
        - port: 2380
    # This rule admits everybody. Policies add up, so remove it if another one selects the clients.
    - ports:
        - port: 2379
        - port: 2381
