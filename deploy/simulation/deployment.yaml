# Set your own image name. springtide-simulation-tls holds tls.crt and tls.key for
# springtide-simulation.kube-system.svc, and springtide-simulation-clients holds ca.crt, the client CA. Both can be
# rotated without a restart. Sessions are local to a replica, so the Service uses ClientIP affinity.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: springtide-simulation
  namespace: kube-system
  labels: &labels
    app.kubernetes.io/name: springtide-simulation
spec:
  replicas: 2
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: springtide-simulation
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: simulation
          image: springtide
          args: [extender, --simulation-only, --config=/config/simulation.yaml]
          ports:
            - {name: https, containerPort: 9444}
            - {name: metrics, containerPort: 9395}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            # Request and response bodies (twice limits.bodiesMib), plus caches.
            limits: {memory: 3Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: clients, mountPath: /clients, readOnly: true}
      volumes:
        - name: config
          configMap: {name: springtide-simulation}
        - name: tls
          secret: {secretName: springtide-simulation-tls}
        - name: clients
          secret:
            secretName: springtide-simulation-clients
            items: [{key: ca.crt, path: ca.crt}]
---
apiVersion: v1
kind: Service
metadata:
  name: springtide-simulation
  namespace: kube-system
spec:
  selector:
    app.kubernetes.io/name: springtide-simulation
  sessionAffinity: ClientIP
  ports:
    - {name: https, port: 9444, targetPort: https}
