# Runs quorumta as an unprivileged user. From the source tree:
#
#   docker build -f deploy/container/Dockerfile -t quorumta .
#   docker network create --subnet 172.30.26.0/24 --ip-range 172.30.26.128/25 --gateway 172.30.26.1 mail
#   docker run -d --name relay --network mail --ip 172.30.26.2 -v quorumta:/var/lib/quorumta \
#     -e MAIL_NAME=relay.corp.example -e MAIL_NETS=172.30.26.128/25 quorumta
#
# Keep the gateway and the container's own address out of MAIL_NETS: clients of a published port
# can appear with either. See docs/containers.md.
FROM docker.io/library/golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# By default, Go derives the version from .git.
ARG VERSION=""
RUN CGO_ENABLED=0 deploy/build /out "$VERSION"

FROM busybox:musl
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ /usr/bin/
COPY deploy/container/start /usr/bin/quorumta-start
COPY deploy/container/wrapper /usr/local/bin/quorumta
COPY deploy/container/quorumta.yaml /config/
# The mode 1777 lets any --user set up a new volume. The keys and the queue remain private.
RUN echo "quorumta:x:7900:7900::/var/lib/quorumta:/bin/false" >>/etc/passwd \
	&& echo "quorumta:x:7900:" >>/etc/group \
	&& ln -s /var/lib/quorumta/etc /etc/quorumta \
	&& mkdir -p /var/lib/quorumta /run/quorumta && chown 7900:7900 /var/lib/quorumta /run/quorumta \
	&& chmod 1777 /var/lib/quorumta /run/quorumta
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin MAIL_SMARTHOST="" MAIL_SMARTHOST_USER=""
USER 7900:7900
# The second volume keeps the sockets writable with --read-only.
VOLUME /var/lib/quorumta /run/quorumta
EXPOSE 2525
# Draining can take up to 85 seconds, so use: docker stop --time 90.
STOPSIGNAL SIGTERM
HEALTHCHECK --start-period=60s CMD wget -q -O /dev/null http://127.0.0.1:9125/readyz
ENTRYPOINT ["/usr/bin/quorumta-start"]
