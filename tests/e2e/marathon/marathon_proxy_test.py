"""Marathon's responses and events pass through a real nginx with a path prefix."""

from testkit import find_program, require_programs, wait_until
from testkit.cluster import Cluster, app

NGINX_CONFIG = """
daemon off; master_process off; pid nginx.pid; events {}
http {
    log_format short '$status $sent_http_content_encoding $uri';
    access_log access.log short;
    client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
    server {
        listen 127.0.0.1:8090;
        location /service/marathon/ {
            proxy_pass http://10.66.0.250:8080/;
            proxy_http_version 1.1;
            proxy_buffering off;
        }
    }
}
"""


def test_health_results_arrive_through_nginx(tmp_path):
    require_programs("nginx")
    (tmp_path / "nginx.conf").write_text(NGINX_CONFIG)
    health_file = tmp_path / "healthy"
    health_file.touch()
    web = app(cmd=f"exec muster-dev serve --http $PORT0 --health-file {health_file}",
              healthChecks=[{"protocol": "HTTP", "path": "/health", "intervalSeconds": 1, "timeoutSeconds": 20, "maxConsecutiveFailures": 0}])
    with (Cluster([web], nodes=1, config='[marathon]\nurls = ["http://127.0.0.1:8090/service/marathon"]\n') as cluster,
          cluster.background(1, find_program("nginx"), "-e", "stderr", "-p", tmp_path, "-c", tmp_path / "nginx.conf")):
        def health():
            return {task["health"] for task in cluster.get(1, "/v1/tasks?app=web")}

        wait_until(lambda: health() == {"healthy"}, "Marathon's results apply")
        wait_until(lambda: cluster.metric(1, 'muster_marathon_events_total{type="event_stream_attached"}'), "the event stream passes the proxy")
        health_file.unlink()
        wait_until(lambda: health() == {"unhealthy"}, "the failures apply")
    requests = (tmp_path / "access.log").read_text().splitlines()
    assert "200 gzip /service/marathon/v2/apps" in requests
    assert not [line for line in requests if line.startswith("400")]
