# Also builds without BuildKit (older docker, podman, buildah), so it uses no cache mounts, heredocs
# or syntax directive. With BuildKit the compiler runs natively and cross-compiles; elsewhere
# BUILDPLATFORM is unset. ACR Tasks (az acr build) does not support the --platform flag: see
# docs/operations/deploy-other.md for a command that removes it.
#
# To build another program: --build-arg PACKAGE=./cmd/payments --build-arg TITLE=payments.
#
# The base image is not a build argument, because Dependabot cannot update those. To use a mirror, see
# docs/operations/deploy.md.
FROM --platform=${BUILDPLATFORM:-linux/amd64} docker.io/library/golang:1.26.12-bookworm AS build
WORKDIR /src
ENV CGO_ENABLED=0 GOFLAGS=-mod=readonly GOTOOLCHAIN=local

# A separate layer keeps the modules cached when only code changes.
COPY go.mod go.sum ./
RUN go mod download

COPY . .
# Defaults here would override BuildKit's target platform.
ARG TARGETOS
ARG TARGETARCH
ARG PACKAGE=./cmd/orderworker
ARG VERSION=dev
RUN GOOS="${TARGETOS:-linux}" GOARCH="${TARGETARCH:-$(go env GOARCH)}" \
    go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=${VERSION}" -o /out/worker ${PACKAGE}

FROM scratch
ARG TITLE=orderworker
ARG VERSION=dev
ARG REVISION=unknown
ARG CREATED=unknown
LABEL org.opencontainers.image.title="${TITLE}" \
      org.opencontainers.image.description="Effectively-once consumer from Azure Service Bus to Azure Cosmos DB" \
      org.opencontainers.image.source="https://github.com/orderworker/orderworker" \
      org.opencontainers.image.licenses="MIT" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.created="${CREATED}"

# CA certificates come from the build image. No shell, package manager or time zone data is needed.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY THIRD-PARTY-NOTICES LICENSE /
COPY --from=build /out/worker /worker

# GOMEMLIMIT fits the smallest size in infra/ (0.5 GiB). Use about 80% of a larger memory limit.
# GOMAXPROCS follows the container's CPU limit automatically.
ENV GOMEMLIMIT=400MiB \
    WORKER_HEALTH_ADDRESS=:8080

# A numeric UID, because there is no /etc/passwd. The file system may be read-only.
USER 65532:65532
EXPOSE 8080
STOPSIGNAL SIGTERM

# For Docker and Compose. Container Apps and Kubernetes ignore it and use their own probes.
HEALTHCHECK --interval=15s --timeout=10s --start-period=10s --retries=3 CMD ["/worker", "healthcheck"]

# Exec form: a shell as PID 1 would swallow SIGTERM.
ENTRYPOINT ["/worker"]
CMD ["run"]
