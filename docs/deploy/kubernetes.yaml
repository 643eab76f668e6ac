# Three gateways in front of a Kafka cluster that is there already. Put its addresses and your
# image below, and make a token and a secret key, which all gateways then share:
#   oncelog token create --access-file access.json --scope admin --name me > token
#   openssl rand -base64 32 > secret.key
#   kubectl create secret generic oncelog --from-file=access.json --from-file=secret.key
#   kubectl apply -f docs/deploy/kubernetes.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: oncelog
  labels: {app: oncelog}
spec:
  replicas: 3
  selector:
    matchLabels: {app: oncelog}
  template:
    metadata:
      labels: {app: oncelog}
    spec:
      # On different machines, if there are enough of them.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: oncelog}
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      # Longer than --drain-delay and --drain-timeout together.
      terminationGracePeriodSeconds: 60
      containers:
        - name: oncelog
          image: oncelog # of docs/deploy/Containerfile
          env:
            - {name: ONCELOG_KAFKA, value: "kafka-0.kafka:9092,kafka-1.kafka:9092,kafka-2.kafka:9092"}
            # That many idempotency keys take half of a broker's default heap, see docs/scale.md.
            - {name: ONCELOG_KAFKA_MAX_KEYS, value: "2000000"}
            - {name: ONCELOG_ACCESS_FILE, value: /etc/oncelog/access.json}
            - {name: ONCELOG_SECRET_KEY_FILE, value: /etc/oncelog/secret.key}
            # A gateway that stops says so, and goes on until the service has noticed.
            - {name: ONCELOG_DRAIN_DELAY, value: 10s}
          ports:
            - {name: http, containerPort: 8080}
          # Whether it can reach the cluster. If it cannot, a restart would not help.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 6
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /etc/oncelog, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: oncelog, defaultMode: 0440}
---
apiVersion: v1
kind: Service
metadata:
  name: oncelog
spec:
  selector: {app: oncelog}
  ports:
    - {name: http, port: 8080, targetPort: http}
---
# Updates of machines leave two gateways running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: oncelog
spec:
  maxUnavailable: 1
  # No gateway is ready while Kafka is down. Machines can be drained even then.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: oncelog}
