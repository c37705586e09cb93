#!/usr/bin/env bash
# Builds the container image with docker, podman or buildah, checks its size and smoke-tests it.
# If no builder is installed, the same is done with the binary from the Dockerfile's go build command.
# The smoke test runs the program against a devenv that this script starts.
#
#   scripts/image.sh                       orderworker:dev for linux/amd64
#   IMAGE=name:tag PLATFORM=linux/arm64 scripts/image.sh
#   PACKAGE=./cmd/payments IMAGE=payments:dev scripts/image.sh    another program of this repository
#   IMAGE_BINARY_ONLY=1 scripts/image.sh   no image, even if there is a builder
#   IMAGE_REQUIRED=1 scripts/image.sh      fail if there is no builder
set -euo pipefail
cd "$(dirname "$0")/.."

image=${IMAGE:-orderworker:dev}
package=${PACKAGE:-./cmd/orderworker}
title=${image##*/}
title=${title%%[:@]*}
platform=${PLATFORM:-linux/amd64}
bound=$((34 * 1000 * 1000))
# What the image holds besides the binary: CA certificates and licences.
overhead=$((500 * 1000))
version=${VERSION:-$(git describe --tags --always --dirty 2>/dev/null || echo dev)}
revision=$(git rev-parse HEAD 2>/dev/null || echo unknown)
# Use the commit time, so the image is reproducible.
created=$(git log -1 --format=%cI 2>/dev/null || echo unknown)

temporary=$(mktemp -d)
processes=()
containers=()
settings=()

clean_up() {
	local each
	for each in ${processes[@]+"${processes[@]}"}; do
		{ kill -KILL "$each" && wait "$each"; } 2>/dev/null || true
	done
	for each in ${containers[@]+"${containers[@]}"}; do
		if [ "$builder" = buildah ]; then
			buildah rm "$each" >/dev/null || true
		else
			"$builder" rm -f "$each" >/dev/null 2>&1 || true
		fi
	done
	rm -rf "$temporary"
}
trap clean_up EXIT

fail() {
	echo "image: $1" >&2
	exit 1
}

check_size() {
	echo "image: $1 is $(($2 / 1000)) kB of $(($3 / 1000)) kB"
	[ "$2" -le "$3" ] || fail "$1 exceeds the size limit"
}

# eventually repeats a command until it succeeds, for about a minute.
eventually() {
	local deadline=$((SECONDS + 60))
	until "$@" >/dev/null 2>&1; do
		[ "$SECONDS" -lt "$deadline" ] || return 1
		sleep 0.2
	done
}

# build_binary runs the Dockerfile's go build command on the host.
build_binary() {
	local line
	line=$(sed -n 's/^ *\(go build .*\)$/\1/p' Dockerfile)
	[ -n "$line" ] || fail "the Dockerfile has no line that starts with go build"
	VERSION=$version PACKAGE=$package OUT=$temporary CGO_ENABLED=0 GOOS=${platform%%/*} GOARCH=${platform##*/} \
		bash -c "${line//\/out\//\$OUT/}"

	if command -v file >/dev/null && ! file "$temporary/worker" | grep -q 'statically linked'; then
		fail "the binary is not static"
	fi
	check_size "the binary for $platform" "$(wc -c <"$temporary/worker")" $((bound - overhead))
}

# read_settings takes the worker's variables from what devenv has printed.
read_settings() {
	local line
	while IFS= read -r line; do
		settings+=("$line")
	done < <(sed -n "s/^export \([A-Z_]*\)='\{0,1\}\([^']*\)'\{0,1\}$/\1=\2/p" "$temporary/devenv.log")
	[ "${#settings[@]}" -gt 0 ] || fail "devenv printed no settings"
}

# devenv prints this line last, and only once it listens on all its ports.
devenv_serves() { grep -q '^curl ' "$temporary/devenv.log"; }
devenv_decided() { devenv_serves || ! kill -0 "$1"; }

# start_devenv tries random ports until it finds free ones.
start_devenv() {
	local process
	for _ in 1 2 3 4 5; do
		"$temporary/devenv" --port-offset $((10000 + RANDOM % 10000)) >"$temporary/devenv.log" 2>&1 &
		process=$!
		processes=("$process")
		eventually devenv_decided "$process" || break
		if devenv_serves; then
			read_settings
			return
		fi
		processes=()
	done
	fail "devenv did not start: $(cat "$temporary/devenv.log")"
}

# smoke_test takes the name of a function that runs the program next to the running worker. Another
# program may need other queues and messages, so it only has to be live.
smoke_test() {
	local inside=$1
	"$inside" version
	eventually "$inside" healthcheck || fail "the worker is not live: $("$inside" healthcheck 2>&1)"
	[ "$package" = ./cmd/orderworker ] || return 0

	eventually "$inside" healthcheck --path /readyz ||
		fail "the worker is not ready: $("$inside" healthcheck --path /readyz 2>&1)"
	echo '{"message_id":"1042","body":{"orderId":"1042","amount":40}}' | "$inside" send
	eventually "$inside" get 1042 || fail "the worker did not store the order: $("$inside" get 1042 2>&1)"
	echo "image: the worker became ready and stored an order"
}

check_exit() {
	[ "$1" = 0 ] || fail "the worker exited with $1 on SIGTERM"
	echo "image: the worker was live and exited with 0 on SIGTERM"
}

# try_on_host takes the command that starts the program. It sees none of the caller's variables.
try_on_host() {
	local program=("$@") process address code=0
	start_devenv

	env -i "${settings[@]}" WORKER_HEALTH_ADDRESS=127.0.0.1:0 WORKER_HTTP_ADDRESS=127.0.0.1:0 "${program[@]}" run \
		>"$temporary/worker.log" 2>&1 &
	process=$!
	processes=("$process" "${processes[0]}")
	eventually grep -q 'serving health endpoints' "$temporary/worker.log" ||
		fail "the worker did not start: $(cat "$temporary/worker.log")"
	address=$(grep 'serving health endpoints' "$temporary/worker.log" | grep -o '127\.0\.0\.1:[0-9]*')

	on_host() { env -i "${settings[@]}" "WORKER_HEALTH_ADDRESS=$address" "${program[@]}" "$@"; }
	smoke_test on_host

	kill -TERM "$process"
	wait "$process" || code=$?
	processes=("${processes[1]}")
	check_exit "$code"
}

# buildah has no engine: the program runs in the image's file system, as the image's user.
try_buildah() {
	local container
	container=$(buildah from "$image")
	containers=("$container")
	try_on_host "$(PATH=$PATH:/usr/sbin:/sbin command -v chroot)" --userspec=65532:65532 \
		"$(buildah mount "$container")" /worker
}

# The worker accepts the emulators only on loopback, and an engine's host may be another machine. So
# devenv runs in a container without a network, and the worker shares that container's loopback.
try_engine() {
	local devenv=orderworker-devenv-$$ worker=orderworker-try-$$
	containers=("$worker" "$devenv")

	"$builder" create --name "$devenv" --network none --no-healthcheck --entrypoint /devenv "$image" \
		--host 127.0.0.1 >/dev/null
	"$builder" cp "$temporary/devenv" "$devenv:/devenv"
	"$builder" start "$devenv" >/dev/null
	logs_show_devenv() { "$builder" logs "$devenv" >"$temporary/devenv.log" 2>&1 && devenv_serves; }
	eventually logs_show_devenv || fail "devenv did not start: $(cat "$temporary/devenv.log")"
	read_settings

	"$builder" run -d --name "$worker" --network "container:$devenv" --read-only --cap-drop ALL \
		"${settings[@]/#/--env=}" "$image" >/dev/null
	in_engine() {
		if [ "$1" = send ]; then
			"$builder" exec -i "$worker" /worker "$@"
		else
			"$builder" exec "$worker" /worker "$@"
		fi
	}
	smoke_test in_engine

	"$builder" stop -t 40 "$worker" >/dev/null
	check_exit "$("$builder" inspect --format '{{.State.ExitCode}}' "$worker")"
}

[ -n "$(ls "$package"/*.go 2>/dev/null)" ] || fail "there is no program in $package"

builder=
if [ -z "${IMAGE_BINARY_ONLY:-}" ]; then
	if command -v docker >/dev/null && docker info >/dev/null 2>&1; then
		builder=docker
	elif command -v podman >/dev/null; then
		builder=podman
	elif command -v buildah >/dev/null; then
		builder=buildah
	fi
fi

arguments=(--platform "$platform" -t "$image" --build-arg "PACKAGE=$package" --build-arg "TITLE=$title"
	--build-arg "VERSION=$version" --build-arg "REVISION=$revision" --build-arg "CREATED=$created")
case $builder in
docker)
	docker build "${arguments[@]}" .
	size=$(docker image inspect --format '{{.Size}}' "$image")
	;;
podman)
	# The OCI format does not support HEALTHCHECK.
	podman build --format docker "${arguments[@]}" .
	size=$(podman image inspect --format '{{.Size}}' "$image")
	;;
buildah)
	buildah build --layers --format docker "${arguments[@]}" .
	buildah push -q "$image" "docker-archive:$temporary/image.tar"
	size=$(wc -c <"$temporary/image.tar")
	;;
*)
	if [ -z "${IMAGE_BINARY_ONLY:-}" ]; then
		[ "${IMAGE_REQUIRED:-0}" != 1 ] || fail "IMAGE_REQUIRED=1, but docker, podman and buildah are all unavailable"
		echo "image: NO IMAGE BUILT: docker, podman and buildah are all unavailable; building only the binary" >&2
	fi
	build_binary
	;;
esac
[ -z "$builder" ] || check_size "$image for $platform, built with $builder," "$size" "$bound"

# An engine runs Linux on any system.
host=$(go env GOHOSTOS)/$(go env GOHOSTARCH)
[ -z "$builder" ] || host=linux/${host#*/}
if [ "$platform" != "$host" ]; then
	echo "image: SMOKE TEST SKIPPED: this machine runs $host" >&2
	exit 0
fi
if [ "$builder" = buildah ] && [ "$(id -u)" != 0 ]; then
	echo "image: SMOKE TEST SKIPPED: with buildah, chroot requires root" >&2
	exit 0
fi

CGO_ENABLED=0 GOOS=linux GOARCH=${platform##*/} go build -trimpath -o "$temporary/devenv" ./cmd/devenv
chmod 755 "$temporary/devenv"
case $builder in
'') try_on_host "$temporary/worker" ;;
buildah) try_buildah ;;
*) try_engine ;;
esac
