# Five independent Redis servers for redlock. They need an image and a Secret: see docs/setup.md#kubernetes.
apiVersion: v1
kind: Service
metadata:
  name: redlock
spec:
  clusterIP: None
  publishNotReadyAddresses: true # probes and lock holders must reach a server before it votes
  selector:
    app.kubernetes.io/name: redlock
  ports:
    - name: redis
      port: 6379
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redlock
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: redlock
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redlock
spec:
  serviceName: redlock
  replicas: 5 # part of the keyspace's settings: do not scale
  podManagementPolicy: Parallel # no server becomes ready until a majority runs
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: redlock
  template:
    metadata:
      labels:
        app.kubernetes.io/name: redlock
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: redlock
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: redlock
      containers:
        - name: redis
          image: redis-redlock:8 # built from the Dockerfile beside this file
          workingDir: /data
          command: [redis-server]
          args: [--requirepass, $(PASSWORD), --maxmemory, 256mb, --maxmemory-policy, noeviction, --appendonly, "yes", --save, ""]
          env:
            - name: PASSWORD
              valueFrom:
                secretKeyRef:
                  name: redlock-servers
                  key: password
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NODE
              value: $(POD).redlock:6379
            - name: REDLOCK_NODES
              value: >-
                redis://:$(PASSWORD)@redlock-0.redlock:6379
                redis://:$(PASSWORD)@redlock-1.redlock:6379
                redis://:$(PASSWORD)@redlock-2.redlock:6379
                redis://:$(PASSWORD)@redlock-3.redlock:6379
                redis://:$(PASSWORD)@redlock-4.redlock:6379
            - name: KEYSPACE_FLAGS # your clients' settings where they are not the defaults, such as --guard=1m --prefix=pay:
              value: ""
          ports:
            - name: redis
              containerPort: 6379
          readinessProbe: # never a liveness probe: each restart would begin the restart delay anew
            exec:
              command: [sh, -c, 'exec redlock ready --node "$NODE" $KEYSPACE_FLAGS']
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 1
          resources:
            requests:
              cpu: 250m
              memory: 640Mi
            limits:
              memory: 640Mi # maxmemory twice, for an AOF rewrite, and the probe
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 2Gi
