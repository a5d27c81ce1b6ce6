# For the members to find each other. It includes pods that are not ready, because a member needs
# the others to become ready.
apiVersion: v1
kind: Service
metadata:
  name: keystead-peers
  labels:
    app.kubernetes.io/name: keystead
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: keystead
  ports:
    - name: peers
      port: 9471
      targetPort: peers
      protocol: TCP
      appProtocol: tcp
---
# For clients, with the members that are ready. Every member can process every request.
apiVersion: v1
kind: Service
metadata:
  name: keystead
  labels:
    app.kubernetes.io/name: keystead
spec:
  selector:
    app.kubernetes.io/name: keystead
  ports:
    - name: clients
      port: 9470
      targetPort: clients
      protocol: TCP
      appProtocol: https
