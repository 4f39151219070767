# Clients open rooms here, and then talk to the room's pod.
apiVersion: v1
kind: Service
metadata: {name: chat, namespace: default}
spec:
  selector: {app: chat}
  ports:
    - {port: 8080, targetPort: chat}
