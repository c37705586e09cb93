# CA certificates and a user without privileges, but no shell.
FROM gcr.io/distroless/static-debian13:nonroot
COPY worker /worker
ENTRYPOINT ["/worker"]
CMD ["run"]
