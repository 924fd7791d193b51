# Three nodes, each of which is a broker and a controller: docs/operating/kubernetes.md.
#
#     kubectl apply -f container/kubernetes.yaml
#
# Clients in the same namespace connect to kafka:9092, without TLS or authentication. The manifest
# needs Kubernetes 1.28 or later and a default storage class.

# This service gives each pod a name, such as kafka-0.kafka-nodes.
apiVersion: v1
kind: Service
metadata: {name: kafka-nodes}
spec:
  clusterIP: None
  # A pod becomes ready only after the nodes have found each other by these names.
  publishNotReadyAddresses: true
  selector: {app: kafka}
  ports: [{name: clients, port: 9092}, {name: controller, port: 9093}, {name: metrics, port: 9404}]
---
apiVersion: v1
kind: Service
metadata: {name: kafka}
spec:
  # An unready pod may serve clients, and one partition without a leader can make all pods unready.
  publishNotReadyAddresses: true
  selector: {app: kafka}
  ports: [{name: clients, port: 9092}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: kafka}
spec:
  # Do not add `unhealthyPodEvictionPolicy: AlwaysAllow`. An unready pod may have the only copy of
  # a partition.
  maxUnavailable: 1
  selector: {matchLabels: {app: kafka}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: kafka}
data:
  server.properties: |
    process.roles=broker,controller
    controller.listener.names=CONTROLLER
    listeners=PLAINTEXT://:9092,CONTROLLER://:9093
    log.dirs=/var/lib/kafka/data
    default.replication.factor=3
    # The cluster stores this value at its first start. `minikafka configs alter` changes it later.
    min.insync.replicas=2
    # The image's default is a random port on loopback, which the probes could not reach.
    minikafka.metrics.port=9404
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka}
spec:
  serviceName: kafka-nodes
  # Never go below 3. Before you remove a further pod, run `minikafka cluster retire`.
  replicas: 3
  # The default policy waits for the first pod to be ready, which needs the second.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: kafka}}
  template:
    metadata: {labels: {app: kafka}}
    spec:
      automountServiceAccountToken: false
      # The services would otherwise add variables such as KAFKA_PORT, which look like settings.
      enableServiceLinks: false
      # A node flushes its logs when it stops. If it is killed first, it must recover them.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        # A new volume belongs to root. The policy avoids changing every file at every start.
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          # This is only a preference, so that the manifest also runs on fewer than three machines.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app: kafka}}
      containers:
        - name: kafka
          # The image is not published. Name your own copy here.
          image: minikafka
          imagePullPolicy: IfNotPresent
          # Only the first three pods are voters, so each further pod must be only a broker.
          command: [bash, -c]
          args:
            - |
              ((KAFKA_NODE_ID < 3)) || export KAFKA_PROCESS_ROLES=broker KAFKA_LISTENERS=PLAINTEXT://:9092
              exec minikafka-start
          env:
            - name: KAFKA_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # With the namespace in this name, clients in other namespaces can resolve it.
            - name: KAFKA_ADVERTISED_LISTENERS
              value: PLAINTEXT://kafka-$(KAFKA_NODE_ID).kafka-nodes.$(NAMESPACE).svc:9092
            # The cluster id is derived from this list, so each namespace gets its own. A node can
            # then tell that a reused pod address leads to another cluster.
            - name: KAFKA_CONTROLLER_QUORUM_VOTERS
              value: "\
                0@kafka-0.kafka-nodes.$(NAMESPACE).svc:9093,\
                1@kafka-1.kafka-nodes.$(NAMESPACE).svc:9093,\
                2@kafka-2.kafka-nodes.$(NAMESPACE).svc:9093"
          ports:
            - {name: clients, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: metrics, containerPort: 9404}
          # This probe passes during log recovery, so the pod needs no startup probe.
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            # The node itself waits 10 seconds for its event loop before it responds.
            timeoutSeconds: 15
            failureThreshold: 6
          # Rollouts and evictions stop the next pod when this one is ready. /readyz would let them
          # do so before this pod has copied its partitions, which can lose records.
          readinessProbe:
            httpGet: {path: /readyz/in-sync, port: metrics}
            # DNS caches may return the previous pod's address for 30 seconds. Until then, this pod
            # cannot take over partitions from the next one.
            initialDelaySeconds: 35
            periodSeconds: 2
            timeoutSeconds: 15
          resources:
            requests: {cpu: 100m, memory: 512Mi}
            # A node does nearly all its work in one thread.
            limits: {cpu: "1", memory: 512Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            # The image declares a volume at this path, which would hide a claim at /var/lib/kafka.
            - {name: data, mountPath: /var/lib/kafka/data}
            # The image reads server.properties from this directory.
            - {name: settings, mountPath: /mnt/shared/config}
      volumes:
        - {name: settings, configMap: {name: kafka}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
