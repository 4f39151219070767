# Set your own image name. The Secret holds tls.crt and tls.key for springtide-replicas-guard.kube-system.svc and can
# be rotated without a restart.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: springtide-replicas-guard
  namespace: kube-system
  labels: &labels
    app.kubernetes.io/name: springtide-replicas-guard
spec:
  replicas: 2
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: springtide-replicas-guard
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
        - name: guard
          image: springtide
          args: [replicas, guard, --config=/config/guard.yaml]
          ports:
            - {name: https, containerPort: 8443}
            - {name: metrics, containerPort: 9397}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 96Mi}
            limits: {memory: 192Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: config
          configMap: {name: springtide-replicas-guard}
        - name: tls
          secret: {secretName: springtide-replicas-guard-tls}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: springtide-replicas-guard
  namespace: kube-system
spec:
  minAvailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: springtide-replicas-guard
---
apiVersion: v1
kind: Service
metadata:
  name: springtide-replicas-guard
  namespace: kube-system
spec:
  selector:
    app.kubernetes.io/name: springtide-replicas-guard
  ports:
    - {name: https, port: 443, targetPort: https}
    - {name: metrics, port: 9397, targetPort: metrics}
