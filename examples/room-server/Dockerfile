FROM golang:1.27 AS build
WORKDIR /source
COPY go.mod *.go ./
RUN CGO_ENABLED=0 go build -o /room-server .

FROM scratch
COPY --from=build /room-server /room-server
USER 65532
ENTRYPOINT ["/room-server"]
