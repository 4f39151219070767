# Set your own image names. The Secret holds tls.crt and tls.key for springtide-extender.kube-system.svc and can be
# rotated without a restart.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: springtide-extender
  namespace: kube-system
  labels: &labels
    app.kubernetes.io/name: springtide-extender
    # The leader uses this label to find the replicas and set their role labels.
    app.kubernetes.io/component: hami-scheduler
spec:
  replicas: 2
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: springtide-extender
      priorityClassName: system-cluster-critical
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: kube-scheduler
          image: registry.k8s.io/kube-scheduler:v1.37.2
          command: [kube-scheduler, --config=/config/scheduler.yaml]
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /config}
        - name: extender
          image: springtide
          args: [extender, --config=/config/extender.yaml]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          ports:
            - {name: https, containerPort: 8443}
            - {name: metrics, containerPort: 9395}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
          securityContext: *restricted
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: config
          configMap: {name: springtide-extender}
        - name: tls
          secret: {secretName: springtide-extender-tls}
---
apiVersion: v1
kind: Service
metadata:
  name: springtide-extender
  namespace: kube-system
  labels:
    # 'springtide why' finds the Service by this label.
    app.kubernetes.io/component: hami-scheduler
spec:
  selector:
    app.kubernetes.io/name: springtide-extender
    hami.io/scheduler-role: leader
  ports:
    - {name: https, port: 443, targetPort: https}
    - {name: metrics, port: 9395, targetPort: metrics}
