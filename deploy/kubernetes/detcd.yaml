# A three-member cluster, for any namespace:
#
#   kubectl apply -n my-namespace -f detcd.yaml
#
# The image is not public yet: build it with `make image`, and load it (deploy/README.md).
# Clients connect to http://detcd-client:2379. TLS and authentication are off: see docs/security.md.
# Keys and small values must fit in memory: see docs/sizing.md.
apiVersion: v1
kind: Service
metadata:
  name: detcd
  labels: &labels
    app.kubernetes.io/name: detcd
spec:
  # Headless service. Members need each other's DNS names before they can become ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  name: detcd-client
  labels: &labels
    app.kubernetes.io/name: detcd
spec:
  selector: *labels
  ports:
    - {name: client, port: 2379, targetPort: client}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: detcd
  labels: &labels
    app.kubernetes.io/name: detcd
spec:
  # Three members keep quorum with one unavailable.
  maxUnavailable: 1
  selector:
    matchLabels: *labels
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: detcd
  labels: &labels
    app.kubernetes.io/name: detcd
spec:
  serviceName: detcd
  # To scale up, run `detcdctl member add`, extend --initial-cluster, and add
  # --initial-cluster-state=existing, so that new pods never bootstrap: see docs/maintenance.md.
  replicas: 3
  # A bootstrap needs all pods, and readiness a quorum, so the pods must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      containers:
        - name: detcd
          image: ghcr.io/detcd/detcd:0.4.0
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
            - --auto-compaction-retention=1h
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # Allow ten minutes to load a large data set.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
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
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/detcd}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: detcd
  labels: &labels
    app.kubernetes.io/name: detcd
spec:
  # The peer port bypasses authentication, so only members may reach it. The cluster's network
  # plugin must enforce NetworkPolicies.
  podSelector:
    matchLabels: *labels
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: *labels
      ports:
        - port: 2380
    # This rule admits everybody. Policies add up, so remove it if another one selects the clients.
    - ports:
        - port: 2379
        - port: 2381
