# Set your own image name. The Secret holds tls.crt and tls.key for springtide-replicas-adapter.kube-system.svc and
# can be rotated without a restart.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: springtide-replicas-adapter
  namespace: kube-system
  labels: &labels
    app.kubernetes.io/name: springtide-replicas-adapter
spec:
  replicas: 2
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: springtide-replicas-adapter
      priorityClassName: system-cluster-critical
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: adapter
          image: springtide
          args: [replicas, adapter, --config=/config/adapter.yaml]
          ports:
            - {name: https, containerPort: 6443}
            - {name: metrics, containerPort: 9396}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: config
          configMap: {name: springtide-replicas-adapter}
        - name: tls
          secret: {secretName: springtide-replicas-adapter-tls}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: springtide-replicas-adapter
  namespace: kube-system
spec:
  minAvailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: springtide-replicas-adapter
---
apiVersion: v1
kind: Service
metadata:
  name: springtide-replicas-adapter
  namespace: kube-system
spec:
  selector:
    app.kubernetes.io/name: springtide-replicas-adapter
  ports:
    - {name: https, port: 443, targetPort: https}
    - {name: metrics, port: 9396, targetPort: metrics}
