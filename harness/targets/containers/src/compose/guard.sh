#!/bin/sh
# Waits until its input ends, then removes the Compose project $1 and the directory $2. Each line of input lists the containers that a
# fault has ended; those that are left are started again. The line `done` says that Tally was not killed.
trap '' HUP INT TERM
label=label=com.docker.compose.project=$1 down='' pause=2
while read -r line; do
  if [ "$line" = 'done' ]; then pause=0; else down=$line; fi
done
# Its own process group has Compose, which may still be creating containers.
kill -s TERM -- "-$$"
sleep "$pause"
rm -rf "$2"

containers() { docker ps --all --quiet --filter "$label"; }
networks() { docker network ls --quiet --filter "$label"; }
volumes() { docker volume ls --quiet --filter "$label"; }
code=1
for _ in 1 2 3; do
  containers | xargs -r docker rm --force --volumes
  networks | xargs -r docker network rm
  volumes | xargs -r docker volume rm
  if left=$(containers && networks && volumes) && [ -z "$left" ]; then
    code=0
    break
  fi
  sleep 1
done
for id in $down; do
  docker ps --all --quiet --filter "id=$id" | xargs -r docker restart || code=1
done
exit "$code"
