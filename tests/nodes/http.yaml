# nginx before nginx. The readiness probe makes `front` open a connection to `stock`, which it keeps, before Tally's proxy is there.
x-nginx: &nginx
  image: example-nginx:1
  pull_policy: never
  user: "65532"
  command:
    - sh
    - -c
    - |
      echo "pid /tmp/pid; master_process off; daemon off; events { }
      http {
        access_log off; client_body_temp_path /tmp; proxy_temp_path /tmp;
        fastcgi_temp_path /tmp; uwsgi_temp_path /tmp; scgi_temp_path /tmp;
        $$SERVER
      }" >/tmp/nginx.conf
      exec /usr/sbin/nginx -e stderr -c /tmp/nginx.conf

services:
  stock:
    <<: *nginx
    environment:
      SERVER: "server { listen 9000; return 200; }"
  front:
    <<: *nginx
    depends_on: [stock]
    environment:
      SERVER: >-
        upstream stock { server stock:9000 max_fails=0; keepalive 4; }
        server { listen 8080; location / { proxy_pass http://stock; proxy_http_version 1.1; proxy_set_header Connection ''; } }
