# tests/e2e/api/openapi_test.py checks this file against the responses of a running cluster.
openapi: 3.1.0
info:
  title: muster HTTP API
  version: "1"
  description: |
    The read-only HTTP API of the muster daemon. See reference/api.md for usage and compatibility.
    Every route accepts HEAD as well as GET. Later versions may add keys and enumerated values.
    Keys that end in `_seconds` are durations in seconds.
servers:
  - url: http://localhost:61421
    description: "`metrics.listen`"
security: []
tags:
  - {name: Health, description: Health and metrics of the responding node.}
  - {name: State, description: Cluster state as known to the responding node.}
  - {name: Cluster-wide queries, description: Requests for which the responding node queries all other nodes.}
  - {name: Mesos-DNS, description: "Routes compatible with Mesos-DNS, also served on `dns.http_listen`."}
  - {name: marathon-lb, description: "Routes compatible with marathon-lb, served only on `edge.health_port`."}
  - {name: Web pages, description: Pages for browsers.}

paths:
  /healthz:
    get:
      operationId: getLiveness
      tags: [Health]
      summary: Check liveness
      responses:
        "200":
          description: The daemon is running.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            text/plain:
              schema: {type: string}
        default: {$ref: "#/components/responses/ProtocolError"}

  /readyz:
    get:
      operationId: getReadiness
      tags: [Health]
      summary: Check readiness
      responses:
        "200":
          description: The load balancer and DNS serve a complete state.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            text/plain:
              schema: {type: string}
        "503":
          $ref: "#/components/responses/Error"
          description: The node is not ready. The message has one reason per line.
        default: {$ref: "#/components/responses/ProtocolError"}

  /metrics:
    get:
      operationId: getMetrics
      tags: [Health]
      summary: Read Prometheus metrics
      responses:
        "200":
          description: Metrics in the Prometheus text format; see reference/metrics.md.
          content:
            text/plain:
              schema: {type: string}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/status:
    get:
      operationId: getStatus
      tags: [Health]
      summary: Read the node's status
      parameters:
        - name: max_check_age_ms
          in: query
          description: Repeats the self-test and the checks of the configuration, resolver, upstreams and Marathon if they are older, or precede the last reload. `waiting_for` lists them until they end.
          schema: {type: integer, minimum: 0}
      responses:
        "200":
          description: Status of the node, whether or not it is ready.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Status"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/nodes:
    get:
      operationId: listNodes
      tags: [State]
      summary: List nodes
      parameters:
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          description: Known nodes.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Nodes"}
        "304": {$ref: "#/components/responses/NotModified"}
        "400": {$ref: "#/components/responses/BadRequest"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/vips:
    get:
      operationId: listVips
      tags: [State]
      summary: List VIPs and their backends
      description: In a list of thousands of backends, two VIPs can be from slightly different moments. With `since`, the parameters `index` and `wait` are ignored, and the response has no Muster-Index.
      parameters:
        - name: vip
          in: query
          description: VIP name, label or address in any letter case, such as `web.marathon:80`; the framework, the port, the suffix `.l4lb.thisdcos.directory` and a trailing `/tcp` or `/udp` are optional.
          schema: {type: string}
        - name: summary
          in: query
          description: If true, count each VIP's backends instead of listing them. It has no effect with `since`.
          schema: {type: boolean}
        - name: since
          in: query
          description: Value of `since` from the previous incremental update, or 0 for all VIPs.
          schema: {type: integer, minimum: 0}
        - name: first
          in: query
          description: "With `since=0`, the maximum number of VIPs: degraded VIPs first, then by name."
          schema: {type: integer, minimum: 0}
        - name: open
          in: query
          description: With `since`, up to 20 comma-separated IDs of VIPs to return in full.
          schema: {type: string}
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: An array of VIPs, or an incremental update if `since` is given.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
          content:
            application/json:
              schema:
                oneOf:
                  - type: array
                    items:
                      oneOf:
                        - $ref: "#/components/schemas/Vip"
                        - $ref: "#/components/schemas/VipCounts"
                  - $ref: "#/components/schemas/VipChanges"
        "400": {$ref: "#/components/responses/BadRequest"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/tasks:
    get:
      operationId: listTasks
      tags: [State]
      summary: List tasks
      parameters:
        - name: vip
          in: query
          description: VIP that the task declares, such as `web.marathon:80`; the framework, the port, the suffix `.l4lb.thisdcos.directory` and a trailing `/tcp` or `/udp` are optional.
          schema: {type: string}
        - name: node
          in: query
          description: Address or ID of the Mesos agent.
          schema: {type: string}
        - name: app
          in: query
          description: Task name or Marathon app ID.
          schema: {type: string}
        - name: id
          in: query
          description: Task ID.
          schema: {type: string}
        - name: contains
          in: query
          description: Part of the task ID, in any letter case.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of tasks; by default, there is no limit.
          schema: {type: integer, minimum: 0}
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          description: Tasks that match all filters.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/Task"}
        "304": {$ref: "#/components/responses/NotModified"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/prometheus:
    get:
      operationId: listPrometheusTargets
      tags: [State]
      summary: List the ports of Mesos tasks for Prometheus's `http_sd_configs`
      parameters:
        - name: port
          in: query
          description: Port name.
          schema: {type: string}
        - {name: vip, in: query, description: "As for `/v1/tasks`.", schema: {type: string}}
        - {name: node, in: query, description: "As for `/v1/tasks`.", schema: {type: string}}
        - {name: app, in: query, description: "As for `/v1/tasks`.", schema: {type: string}}
        - {name: id, in: query, description: "As for `/v1/tasks`.", schema: {type: string}}
      responses:
        "200":
          description: One group for each TCP port of each running or stopping task that matches all filters.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/PrometheusTarget"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/apps:
    get:
      operationId: listApps
      tags: [State]
      summary: List the apps with their health
      parameters:
        - name: nodes
          in: query
          description: With `all`, the records include the refused connections of all nodes.
          schema: {type: string, enum: [all]}
        - name: name
          in: query
          description: Comma-separated values of `name` to select. Ignored with `nodes=all`.
          schema: {type: string}
        - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          description: Apps, sorted by ID.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/AppSummary"}
        "304": {$ref: "#/components/responses/NotModified"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/diagnosis/app:
    get:
      operationId: diagnoseApp
      tags: [Cluster-wide queries]
      summary: Diagnose an app
      parameters:
        - name: app
          in: query
          description: App ID or task name.
          schema: {type: string}
        - name: host
          in: query
          description: Instead of `app`, a virtual host in the app's labels.
          schema: {type: string}
        - name: probe
          in: query
          description: With `true`, the daemon first opens a TCP connection to up to 32 backends. This takes up to 5 s.
          schema: {type: boolean}
      responses:
        "200":
          description: The diagnosis, whatever its state.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/App"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "404":
          $ref: "#/components/responses/Error"
          description: The app is unknown.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/diagnosis/vips:
    get:
      operationId: diagnoseVips
      tags: [State]
      summary: Diagnose a VIP on this node
      parameters:
        - name: vip
          in: query
          required: true
          description: VIP name, label or address, as for `/v1/vips`.
          schema: {type: string}
        - name: probe
          in: query
          description: With `true`, the daemon first opens a TCP connection to up to 32 backends. This takes up to 5 s.
          schema: {type: boolean}
      responses:
        "200":
          description: One report for each address of the matching VIPs.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/VipReport"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/records:
    get:
      operationId: listRecords
      tags: [State]
      summary: List DNS records
      parameters:
        - name: contains
          in: query
          description: Case-insensitive substring of the record name.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of records; values above 100000 are reduced to 100000.
          schema: {type: integer, minimum: 0, default: 1000}
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: Matching records.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Records"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "404":
          $ref: "#/components/responses/Error"
          description: DNS is disabled on this node.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/changes:
    get:
      operationId: listChanges
      tags: [State]
      summary: List recent events
      parameters:
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          description: Events since the daemon started.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Changes"}
        "304": {$ref: "#/components/responses/NotModified"}
        "400": {$ref: "#/components/responses/BadRequest"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/edge:
    get:
      operationId: getEdge
      tags: [State]
      summary: Read the ingress state
      parameters:
        - name: port
          in: query
          description: Adds `lookup` for a request to this port of the edge node.
          schema: {type: integer}
        - name: host
          in: query
          description: Host name of that request.
          schema: {type: string}
        - name: path
          in: query
          description: Path of that request, as the client sends it.
          schema: {type: string}
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: HAProxy, certificates and routes.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Edge"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "404":
          $ref: "#/components/responses/Error"
          description: This node is not an edge node.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/networks:
    get:
      operationId: listNetworks
      tags: [State]
      summary: List overlay networks
      parameters:
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: Networks and their nodes.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Networks"}
        "400": {$ref: "#/components/responses/BadRequest"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/arrived:
    get:
      operationId: getDeployment
      tags: [Cluster-wide queries]
      summary: Check whether all nodes serve a deployment
      parameters:
        - name: app
          in: query
          required: true
          description: Task name or Marathon app ID.
          schema: {type: string, minLength: 1, maxLength: 500}
        - name: instances
          in: query
          description: Required number of tasks; by default, the app's `instances` in Marathon, if known.
          schema: {type: integer, minimum: 0}
        - name: framework
          in: query
          description: Name or ID of the framework whose tasks count.
          schema: {type: string, maxLength: 400}
        - name: since
          in: query
          description: Earliest accepted creation time of a task, in Unix seconds, with a tolerance of 2 seconds.
          schema: {type: integer, minimum: 0}
      responses:
        "200":
          description: Progress of the deployment; an unknown app has 0 tasks.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Arrived"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/connections:
    get:
      operationId: countConnections
      tags: [Cluster-wide queries]
      summary: Count open TCP connections to backends
      description: At least one parameter is required. All TCP ports of the matching tasks are counted, or with `vip`, the ports that declare the VIP.
      parameters:
        - name: vip
          in: query
          description: VIP that the tasks declare, such as `web.marathon:80`; the framework, the port, the suffix `.l4lb.thisdcos.directory` and a trailing `/tcp` or `/udp` are optional.
          schema: {type: string}
        - name: app
          in: query
          description: Task name or Marathon app ID.
          schema: {type: string}
        - name: task
          in: query
          description: Comma-separated task IDs; overrides `vip` and `app`.
          schema: {type: string}
      responses:
        "200":
          description: Connection counts from all nodes.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Connections"}
        "400":
          $ref: "#/components/responses/Error"
          description: No parameter is given, or more than 200 backends match.
        "404":
          $ref: "#/components/responses/Error"
          description: A task ID is unknown.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/calls:
    get:
      operationId: getServiceMap
      tags: [Cluster-wide queries]
      summary: Read the service map
      parameters:
        - name: app
          in: query
          description: Name of an app, VIP or client; case-insensitive, with optional domain and port.
          schema: {type: string}
      responses:
        "200":
          description: Traffic through VIPs and edge nodes.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Calls"}
        "404":
          $ref: "#/components/responses/Error"
          description: Nothing matches `app`. The message suggests similar names, if any.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/policy:
    get:
      operationId: getPolicy
      tags: [Cluster-wide queries]
      summary: List protected apps and denied connections
      parameters:
        - name: app
          in: query
          description: Task name or Marathon app ID. Selects this target and adds `suggestion`.
          schema: {type: string, maxLength: 500}
      responses:
        "200":
          description: Network policy of all nodes.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Policy"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "404":
          $ref: "#/components/responses/Error"
          description: No protected container belongs to `app`.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/policy/verdicts:
    get:
      operationId: getPolicyVerdicts
      tags: [Cluster-wide queries]
      summary: Check whether network policy allows a connection
      parameters:
        - name: from
          in: query
          required: true
          description: Task name or Marathon app ID of the caller, or a node's address for its processes. One of its running tasks is checked.
          schema: {type: string}
        - name: to
          in: query
          required: true
          description: Up to eight container endpoints or host ports, such as `9.0.1.2:80`, separated by commas.
          schema: {type: string}
        - name: vip
          in: query
          description: The VIP through which the caller reaches these endpoints, such as `11.0.0.1:80`.
          schema: {type: string}
        - name: protocol
          in: query
          description: Transport protocol.
          schema: {type: string, enum: [tcp, udp], default: tcp}
      responses:
        "200":
          description: One verdict for each endpoint.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/PolicyVerdicts"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "404":
          $ref: "#/components/responses/Error"
          description: The caller has no running task.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/connectivity:
    get:
      operationId: testConnectivity
      tags: [Cluster-wide queries]
      summary: Test connectivity between nodes
      description: A test starts at most every 5 s. A request waits for the next one, and gets its result within 45 s.
      parameters:
        - name: unprotected
          in: query
          description: With `true`, the test chooses only among VIPs that network policy does not protect, as `muster connectivity` does. Otherwise it may choose a VIP that denies the nodes, and reports those denials as failures.
          schema: {type: boolean}
      responses:
        "200":
          description: Test result, even if checks failed.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Connectivity"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/version:
    get:
      operationId: getMesosDnsVersion
      tags: [Mesos-DNS]
      summary: Read the version
      responses:
        "200":
          description: Version of muster.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/MesosDnsVersion"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/config:
    get:
      operationId: getMesosDnsConfig
      tags: [Mesos-DNS]
      summary: Read the DNS settings
      responses:
        "200":
          description: Settings without secrets.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/MesosDnsConfig"}
        "404":
          $ref: "#/components/responses/Error"
          description: DNS is disabled on this node.
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/hosts/{host}:
    get:
      operationId: lookUpHost
      tags: [Mesos-DNS]
      summary: Look up the addresses of a name
      parameters:
        - name: host
          in: path
          required: true
          description: DNS name, such as `web.marathon.mesos`.
          schema: {type: string}
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: Records, or one element with empty strings if there are none.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/MesosDnsHost"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "404":
          $ref: "#/components/responses/Error"
          description: DNS is disabled on this node.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/hosts/{host}/ports:
    get:
      operationId: lookUpHostPorts
      tags: [Mesos-DNS]
      summary: Look up the ports of a name (not implemented)
      parameters:
        - name: host
          in: path
          required: true
          description: DNS name, such as `web.marathon.mesos`.
          schema: {type: string}
      responses:
        "404":
          $ref: "#/components/responses/Error"
          description: DNS is disabled on this node.
        "501":
          $ref: "#/components/responses/Error"
          description: The route is not implemented, as in Mesos-DNS.
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/services/{service}:
    get:
      operationId: lookUpService
      tags: [Mesos-DNS]
      summary: Look up the SRV records of a service
      parameters:
        - name: service
          in: path
          required: true
          description: SRV name, such as `_web._tcp.marathon.mesos`.
          schema: {type: string}
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: Records, or one element with empty strings if there are none.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/MesosDnsService"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "404":
          $ref: "#/components/responses/Error"
          description: DNS is disabled on this node.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/enumerate:
    get:
      operationId: enumerateRecords
      tags: [Mesos-DNS]
      summary: List DNS records by framework and task
      parameters:
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: Frameworks, tasks and records.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/MesosDnsEnumeration"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "404":
          $ref: "#/components/responses/Error"
          description: DNS or `dns.enumerate` is disabled on this node.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /v1/axfr:
    get:
      operationId: getZone
      tags: [Mesos-DNS]
      summary: Read the Mesos zone
      parameters:
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: A, AAAA and SRV records of the zone.
          headers:
            Muster-Start: {$ref: "#/components/headers/Muster-Start"}
            Muster-Age: {$ref: "#/components/headers/Muster-Age"}
            Muster-Index: {$ref: "#/components/headers/Muster-Index"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/MesosDnsZone"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "404":
          $ref: "#/components/responses/Error"
          description: DNS or `dns.enumerate` is disabled on this node.
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /_haproxy_health_check:
    servers:
      - url: http://localhost:9090
        description: "`edge.health_port` of an edge node."
    get:
      operationId: getIngressHealth
      tags: [marathon-lb]
      summary: Check the health of an edge node
      description: Also accepts OPTIONS, and any or no `Host` header.
      responses:
        "200":
          description: The edge node can receive traffic.
          content:
            text/plain:
              schema: {type: string}
        "503":
          $ref: "#/components/responses/Error"
          description: The node has no cluster state, HAProxy does not respond, another process uses an ingress port, or access rules cannot be loaded.
        default: {$ref: "#/components/responses/ProtocolError"}

  /_haproxy_getpids:
    servers:
      - url: http://localhost:9090
        description: "`edge.health_port` of an edge node."
    get:
      operationId: getIngressProcess
      tags: [marathon-lb]
      summary: Read the process IDs of HAProxy
      responses:
        "200":
          description: The IDs of the master, the current worker and the old workers that still have connections, separated by spaces.
          content:
            text/plain:
              schema: {type: string}
        "403":
          $ref: "#/components/responses/Error"
          description: The client is not in `edge.internal_networks`.
        "503":
          $ref: "#/components/responses/Error"
          description: HAProxy does not respond.
        default: {$ref: "#/components/responses/ProtocolError"}

  /haproxy:
    servers:
      - url: http://localhost:9090
        description: "`edge.health_port` of an edge node."
    get:
      operationId: getIngressStatistics
      tags: [marathon-lb]
      summary: Read HAProxy statistics
      parameters:
        - name: stats;csv
          in: query
          required: true
          description: "Flag without a value: request `/haproxy?stats;csv`."
          schema: {type: string}
          allowEmptyValue: true
      responses:
        "200":
          description: Statistics as CSV, with marathon-lb's names. Each instance has one row, with the status `UP`, `DOWN`, or `MAINT` while a newer version replaces it.
          content:
            text/plain:
              schema: {type: string}
        "403":
          $ref: "#/components/responses/Error"
          description: The client is not in `edge.internal_networks`.
        "404":
          $ref: "#/components/responses/Error"
          description: The query string does not start with `stats`, or has no `;csv`.
        "503":
          $ref: "#/components/responses/Error"
          description: HAProxy does not respond.
        default: {$ref: "#/components/responses/ProtocolError"}

  /:
    get:
      operationId: getStatusPage
      tags: [Web pages]
      summary: Open the status page
      parameters:
        - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          description: The status page.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            text/html:
              schema: {type: string}
        "304": {$ref: "#/components/responses/NotModified"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /runbook:
    get:
      operationId: getRunbook
      tags: [Web pages]
      summary: Open the troubleshooting guide
      parameters:
        - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          description: The troubleshooting guide, to which alerts and problems link.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            text/html:
              schema: {type: string}
        "304": {$ref: "#/components/responses/NotModified"}
        default: {$ref: "#/components/responses/ProtocolError"}

  /page/{file}:
    get:
      operationId: getPageAsset
      tags: [Web pages]
      summary: Read an asset of the status page
      parameters:
        - name: file
          in: path
          required: true
          description: File name, such as `page.css`. File names can change between versions.
          schema: {type: string}
        - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          description: The file.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            text/html:
              schema: {type: string}
            text/css:
              schema: {type: string}
            text/javascript:
              schema: {type: string}
            image/svg+xml:
              schema: {type: string}
            application/octet-stream:
              schema: {type: string}
        "304": {$ref: "#/components/responses/NotModified"}
        "404":
          $ref: "#/components/responses/Error"
          description: The file does not exist.
        default: {$ref: "#/components/responses/ProtocolError"}

components:
  parameters:
    index:
      name: index
      in: query
      description: Muster-Index of the previous response. The request blocks until the index changes or `wait` expires.
      schema: {type: integer, minimum: 0}
    wait:
      name: wait
      in: query
      description: With `index`, the maximum time to block, such as `60s` or `1m30s`; limited to 10 minutes.
      schema: {type: string, default: 5m}
    If-None-Match:
      name: If-None-Match
      in: header
      description: ETag of the previous response.
      schema: {type: string}

  headers:
    Muster-Start:
      description: Number that increases each time the daemon starts.
      required: true
      schema: {type: integer}
    Muster-Age:
      description: Seconds since the state was last confirmed; absent if it has not been confirmed since the daemon started.
      schema: {type: integer}
    Muster-Index:
      description: Value of `index` for a blocking query.
      schema: {type: integer}
    ETag:
      description: Weak entity tag for If-None-Match.
      required: true
      schema: {type: string}
    Retry-After:
      description: Seconds to wait before retrying; present with 503 if the server is overloaded.
      schema: {type: integer}

  responses:
    NotModified:
      description: The response has the ETag given in If-None-Match.
    Error:
      description: An error, as JSON if the Accept header lists application/json, otherwise as text.
      content:
        text/plain:
          schema: {type: string}
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    BadRequest:
      description: A parameter is missing or invalid, or the request is malformed.
      content:
        text/plain:
          schema: {type: string}
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    Unavailable:
      description: The node has no complete cluster state yet, the data is still loading, or the server is overloaded.
      headers:
        Retry-After: {$ref: "#/components/headers/Retry-After"}
      content:
        text/plain:
          schema: {type: string}
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    ProtocolError:
      description: |
        Errors that any route can return. The 4xx errors are always plain text.
        - 400: The request is malformed.
        - 405: The method is not GET or HEAD.
        - 413: The request has a body.
        - 421: The Host header is not allowed.
        - 431: The request line and headers exceed 8,192 bytes.
        - 500: An internal error occurred.
        - 503: The server is overloaded or shutting down.
      headers:
        Retry-After: {$ref: "#/components/headers/Retry-After"}
      content:
        text/plain:
          schema: {type: string}
        application/json:
          schema: {$ref: "#/components/schemas/Error"}

  schemas:
    Error:
      description: Error response for clients that accept JSON.
      type: object
      required: [error]
      properties:
        error:
          description: Error message.
          type: string

    Status:
      description: Health and state of one node.
      type: object
      required: [version, uptime_seconds, problems, ready, not_ready, node, observation, agent, marathon, gossip,
        cluster, lb, dns, edge, networks, self_test, policy, impaired, more_impaired, apps, waiting_for, restart_pending]
      properties:
        version:
          description: Version of muster.
          type: string
        uptime_seconds:
          description: Time since the daemon started.
          type: integer
        problems:
          description: Current problems, most severe first.
          type: array
          items: {$ref: "#/components/schemas/Problem"}
        ready:
          description: True if /readyz responds with 200.
          type: boolean
        not_ready:
          description: Reasons why the node is not ready.
          type: array
          items: {type: string}
        waiting_for:
          description: Reasons why `muster status --wait` does not succeed yet.
          type: array
          items: {type: string}
        restart_pending:
          description: Keys that have changed in the configuration files, and that only a restart applies.
          type: array
          items: {type: string}
        node:
          description: Identity of the node.
          type: object
          required: [addresses]
          properties:
            addresses:
              description: Configured or detected IP addresses of the node.
              type: array
              items: {type: string}
        observation:
          description: Connection to the Mesos master.
          $ref: "#/components/schemas/ObservationStatus"
        agent:
          description: Source of the tasks that run on this node.
          $ref: "#/components/schemas/AgentStatus"
        marathon:
          description: State of Marathon health checks.
          $ref: "#/components/schemas/MarathonStatus"
        gossip:
          description: Cluster membership.
          $ref: "#/components/schemas/GossipStatus"
        cluster:
          description: Summary of the cluster state on this node.
          $ref: "#/components/schemas/ClusterStatus"
        lb:
          description: State of the load balancer.
          $ref: "#/components/schemas/LoadBalancerStatus"
        dns:
          description: State of the DNS server.
          $ref: "#/components/schemas/DnsStatus"
        edge:
          description: True on an edge node; see /v1/edge.
          type: boolean
        networks:
          description: True if an overlay network is configured; see /v1/networks.
          type: boolean
        self_test:
          description: Latest result for each traffic path of this node. Empty if the self-test is disabled.
          type: array
          items:
            type: object
            required: [path, result, detail, age_seconds]
            properties:
              path:
                description: Tested path, explained in reference/self-test.md.
                type: string
                enum: [host_vip, container_vip, backends, dns, ingress]
              result:
                description: Outcome of the test. A path fails after three consecutive failed attempts.
                type: string
                enum: [passed, failed, not_tested]
              detail:
                description: Cause of the failure, or why the test could not run. Otherwise empty.
                type: string
              age_seconds:
                description: Time since the test, or null before its first result.
                type: [integer, "null"]
        policy:
          description: True if network policy is on.
          type: boolean
        impaired:
          description: Up to 20 apps and VIPs with instances that are out of service, or with invalid labels. These are no problems of this node.
          type: array
          items: {$ref: "#/components/schemas/Impairment"}
        more_impaired:
          description: Number of entries that `impaired` omits.
          type: integer
        apps:
          description: The health of the cluster's apps.
          type: object
          required: [total, failed, degraded, failing]
          properties:
            total: {description: Number of apps., type: integer}
            failed: {description: Number of failed apps., type: integer}
            degraded: {description: Number of degraded apps., type: integer}
            failing:
              description: Up to 20 of them, the failed ones first.
              type: array
              items: {$ref: "#/components/schemas/AppSummary"}

    Problem:
      description: A problem of a node.
      type: object
      required: [kind, level, text, since_seconds]
      properties:
        kind:
          description: Identifier of the problem, explained under "Problem kinds" in reference/problems.md.
          type: string
          enum: [address, no_state, kernel, self_test, left_behind, rules_changed, dns, cluster_conflict, cut_off, gossip, state_old, agent_silent, marathon,
            tasks_held, old_release, nodes_down, agents_unseen, agents_untold, vips_declared, vips_single, vips_empty, edge, route_shadowed,
            networks, bgp, direct_return, docker, policy, ports, limits, descriptors, upstreams, resolver, config, not_saved, certificates, namespaces]
        level:
          description: "`bad` if service is impaired, `warn` if the node works but needs attention."
          type: string
          enum: [bad, warn]
        text:
          description: Description of the problem.
          type: string
        since_seconds:
          description: Time since the condition was first detected.
          type: integer

    ObservationStatus:
      description: Connection to the Mesos master.
      type: object
      required: [source, reason, state, master, polls_because, last_event_seconds, last_snapshot_seconds,
        poll_interval_seconds, last_error]
      properties:
        source:
          description: "Node that queries the master: `this node`, `node ADDRESS` or `nobody`."
          type: string
        reason:
          description: Explanation of `source`.
          type: string
        state:
          description: State of this node's connection; `idle` or empty if it does not query the master, `waiting` between attempts.
          type: string
          enum: ["", idle, connecting, subscribed, polling, waiting]
        master:
          description: Host and port of the master in use, or empty.
          type: string
        polls_because:
          description: Reason for polling although streaming is configured, or empty.
          type: string
        last_event_seconds:
          description: Time since the last message from the master; null if there was none or this node does not query the master.
          type: [integer, "null"]
        last_snapshot_seconds:
          description: Time since the last full state from the master; null if there was none or this node does not query the master.
          type: [integer, "null"]
        poll_interval_seconds:
          description: Interval between poll responses; 0 when not polling.
          type: number
        last_error:
          description: Current error of this node's or the publisher's connection, or empty.
          type: string

    AgentStatus:
      description: Source of local tasks. The optional keys are present only if `source` is `agent`.
      type: object
      required: [source]
      properties:
        source:
          description: Value of `mesos.source`.
          type: string
          enum: [master, agent]
        state:
          description: State of the connection to the local Mesos agent; `waiting` after an error.
          type: string
          enum: ["", connecting, polling, waiting]
        agent:
          description: Host and port of the Mesos agent.
          type: string
        id:
          description: ID of the Mesos agent; empty before its first response.
          type: string
        tasks:
          description: Number of local tasks, including held tasks.
          type: integer
        held_tasks:
          description: Number of tasks in hold-down that the Mesos agent no longer lists.
          type: integer
        last_answer_seconds:
          description: Time since the last response; null if there was none.
          type: [integer, "null"]
        last_change_seconds:
          description: Time since the Mesos agent last reported a change; null if it never did.
          type: [integer, "null"]
        last_error:
          description: Current error, or empty.
          type: string

    MarathonStatus:
      description: State of Marathon health checks.
      type: object
      required: [wanted, answered, asks, marathons, servers]
      properties:
        wanted:
          description: True if any node is configured to query Marathon.
          type: boolean
        answered:
          description: True if the querying node can reach Marathon.
          type: boolean
        asks:
          description: True if this node currently queries Marathon.
          type: boolean
        marathons:
          description: Marathon frameworks with known health check results.
          type: array
          items:
            type: object
            required: [framework_id, framework, asked_by, apps, checked_tasks, unhealthy_tasks, polling_reason]
            properties:
              framework_id:
                description: Mesos framework ID.
                type: string
              framework:
                description: Framework name; empty if unknown.
                type: string
              asked_by:
                description: "Node that queries this Marathon: `this node`, `nobody`, or a node's address or ID."
                type: string
              apps:
                description: Number of known apps.
                type: integer
              checked_tasks:
                description: Number of tasks with a Marathon health check.
                type: integer
              unhealthy_tasks:
                description: Number of tasks that fail their check.
                type: integer
              polling_reason:
                description: Why Marathon is polled instead of followed through its event stream, or empty.
                type: string
        servers:
          description: One entry for each of this node's `marathon.urls`, or for each Marathon that it has discovered.
          type: array
          items:
            type: object
            required: [url, framework_id, version, state, last_answer_seconds, last_error]
            properties:
              url:
                description: URL of the server.
                type: string
              framework_id:
                description: Mesos framework ID; empty before the first response.
                type: string
              version:
                description: Marathon version; empty before the first response.
                type: string
              state:
                description: Connection state; `following` reads the event stream, `standby` means that another server of the same Marathon is in use, `waiting` follows an error.
                type: string
                enum: ["", inactive, connecting, following, polling, standby, waiting]
              last_answer_seconds:
                description: Time since the last response; null if there was none.
                type: [integer, "null"]
              last_error:
                description: Current error, or empty.
                type: string

    GossipStatus:
      description: Cluster membership. The optional keys are present only if gossip is enabled.
      type: object
      required: [enabled]
      properties:
        enabled:
          description: True if gossip is enabled.
          type: boolean
        id:
          description: ID of this node.
          type: string
        role:
          description: Role of this node in the publisher election.
          type: string
          enum: [publisher, standby, follower]
        publisher:
          description: Node ID of the publisher; empty if none is known.
          type: string
        members_alive:
          description: Number of live nodes, including this node.
          type: integer
        members_known:
          description: Number of known nodes in any status.
          type: integer
        never_publishes:
          description: Reason why this node cannot become the publisher although it is configured as an observer, or empty.
          type: string
        last_error:
          description: Reason why this node cannot join or synchronize with the other nodes, or empty.
          type: string

    ClusterStatus:
      description: Summary of the cluster state on one node.
      type: object
      required: [complete, recovering, age_seconds, held_tasks, held_seconds, tasks, agents, frameworks, masters, vips,
        speaking_agents, unseen_agents, silent_agents]
      properties:
        complete:
          description: True once the node has received a complete state or loaded its saved state.
          type: boolean
        recovering:
          description: True while the Mesos master waits for its agents to reregister.
          type: boolean
        age_seconds:
          description: Time since the state was last confirmed; null if it has not been confirmed since the daemon started.
          type: [integer, "null"]
        held_tasks:
          description: Number of tasks in hold-down.
          type: integer
        held_seconds:
          description: Age of the oldest hold-down; null if nothing is held.
          type: [integer, "null"]
        tasks:
          description: Number of tasks.
          type: integer
        agents:
          description: Number of Mesos agents.
          type: integer
        frameworks:
          description: Number of frameworks.
          type: integer
        masters:
          description: Number of Mesos masters.
          type: integer
        vips:
          description: Number of VIP names with an allocated address.
          type: integer
        speaking_agents:
          description: Number of Mesos agents whose tasks are reported by the local daemon instead of the master.
          type: integer
        unseen_agents:
          description: Number of Mesos agents that the master cannot reach although their hosts are up.
          type: integer
        silent_agents:
          description: Addresses of nodes whose local Mesos agent does not respond.
          type: array
          items: {type: string}

    LoadBalancerStatus:
      description: State of the load balancer. The optional keys are absent if load balancing is disabled.
      type: object
      required: [driver, last_error]
      properties:
        driver:
          description: Driver in use; `off` if load balancing is disabled or no driver could start.
          type: string
          enum: [nft, ipvs, bpf, "off"]
        guard:
          description: Packet filter that the ipvs driver uses; empty with other drivers.
          type: string
          enum: ["", nft, iptables]
        healthy:
          description: True if the kernel's rules are in sync.
          type: boolean
        vips:
          description: Number of VIPs in the kernel, with each address counted separately.
          type: integer
        dual_stack_vips:
          description: Number of VIPs that have both an IPv4 and an IPv6 address.
          type: integer
        backends:
          description: Number of backends in the kernel.
          type: integer
        last_reconcile_seconds:
          description: Time since the kernel's rules were last reconciled; null if they never were.
          type: [integer, "null"]
        last_error:
          description: Current error, or a notice about rules left by an earlier run, or empty.
          type: string
        dropping:
          description: Firewall chains that drop forwarded traffic and have no rule from muster, such as `ip filter FORWARD`.
          type: array
          items: {type: string}
        namespaces:
          description: VIPs in container network namespaces; null if `lb.namespace_folders` is empty.
          type: [object, "null"]
          required: [served, opening, not_served, more, error]
          properties:
            served:
              description: Number of namespaces in which muster manages VIPs.
              type: integer
            opening:
              description: Number of namespaces that are being set up.
              type: integer
            not_served:
              description: Namespaces in which VIPs are unavailable or out of sync.
              type: array
              items:
                type: object
                required: [where, why]
                properties:
                  where:
                    description: Path of the namespace file or its directory.
                    type: string
                  why:
                    description: Error message.
                    type: string
            more:
              description: Number of further entries omitted from `not_served`.
              type: integer
            error:
              description: Error that affects all namespaces, or empty.
              type: string

    DnsStatus:
      description: State of the DNS server. The optional keys are absent if DNS is disabled.
      type: object
      required: [listen]
      properties:
        listen:
          description: Listen addresses with ports, or `off` if DNS is disabled.
          oneOf:
            - {type: array, items: {type: string}}
            - {type: string, enum: ["off"]}
        ready:
          description: True if the server has a complete state.
          type: boolean
        names:
          description: Number of DNS names.
          type: integer
        records:
          description: Number of DNS records.
          type: integer
        serial:
          description: Serial number of the zones.
          type: integer
        last_error:
          description: Current error of the server, an upstream or the host's resolver configuration, or empty.
          type: string

    Nodes:
      description: Gossip members.
      type: object
      required: [nodes]
      properties:
        nodes:
          description: Known nodes; empty if gossip is disabled.
          type: array
          items:
            type: object
            required: [id, status, endpoints, agent, self, observer, publisher, role, edge, version, source, epoch]
            properties:
              id:
                description: Node ID.
                type: string
              status:
                description: "`left` after a graceful stop; `daemon_down` if only the daemon is unreachable, so the node's backends stay in service; `host_down` if the host is unreachable."
                type: string
                enum: [alive, left, daemon_down, host_down]
              endpoints:
                description: Gossip addresses with ports.
                type: array
                items: {type: string}
              agent:
                description: Address and port of the node's Mesos agent; null if unknown.
                type: [string, "null"]
              self:
                description: True for the responding node.
                type: boolean
              observer:
                description: True if the role is `publisher` or `standby`.
                type: boolean
              publisher:
                description: True if the role is `publisher`.
                type: boolean
              role:
                description: Role in the publisher election; empty if the node is not alive or has announced no role.
                type: string
                enum: ["", publisher, standby, follower]
              edge:
                description: True for a live edge node.
                type: boolean
              version:
                description: Version of muster.
                type: string
              source:
                description: The node's `mesos.source`; empty if not announced.
                type: string
                enum: ["", master, agent]
              epoch:
                description: Number that increases each time the node's daemon starts.
                type: integer
              hostname:
                description: Host name of the node's Mesos agent; empty if it has none.
                type: string

    DirectReturn:
      description: How this node handles new connections of outside clients.
      type: object
      required: [mode]
      properties:
        mode:
          description: Mode in effect.
          type: string
          enum: [direct, masquerade]
        reason:
          description: Cause of masquerading.
          type: string
          enum: [disabled, cannot_relay, task_node_cannot_relay, ipv6, static_vip, outside_vip_range, canary, too_many_addresses, too_many_nodes, pending]
        message:
          description: The cause and its fix.
          type: string
        node:
          description: Address of the task's node that cannot relay.
          type: string

    Vip:
      description: A VIP in the format of dcos-net, with additional keys.
      type: object
      required: [vip, protocol, address, connections, quarantined, backend, policy, affinity_seconds]
      properties:
        vip:
          description: DNS name and port, or address and port for a VIP without a name.
          type: string
        protocol:
          description: Transport protocol.
          type: string
          enum: [tcp, udp]
        address:
          description: IP address and port.
          type: string
        connections:
          description: Connections from this node since the daemon started, including connections to removed backends.
          type: integer
        quarantined:
          description: True if the kernel rejected this VIP.
          type: boolean
        backend:
          description: Backends; a VIP without backends refuses connections.
          type: array
          items: {$ref: "#/components/schemas/Backend"}
        policy:
          description: Load balancing policy; with `random`, the ipvs driver uses `lb.ipvs_scheduler`.
          type: string
          enum: [random, round_robin, source_hash, least_connections]
        policy_note:
          description: Present if this node cannot use the requested algorithm; says why.
          type: string
        canary_percent:
          description: Share of the canary; 0 if there is only a standby. Present only if a task has a canary label.
          type: integer
        direct_return:
          description: Present only if the VIP has the option `direct_return`.
          $ref: "#/components/schemas/DirectReturn"
        affinity_seconds:
          description: Session affinity timeout; 0 if affinity is off.
          type: integer
        planned:
          description: "Present and true if load balancing is disabled: the VIP is not in the kernel. Omitted from incremental responses."
          type: boolean
        id:
          description: ID of the VIP; present only in `open` of an incremental response.
          type: integer

    PrometheusTarget:
      description: One TCP port of a task.
      type: object
      required: [targets, labels]
      properties:
        targets:
          type: array
          items: {type: string}
          description: The port's first endpoint, IPv4 if there is one.
        labels:
          type: object
          additionalProperties: {type: string}
          description: "`__meta_muster_` plus `app`, `task`, `framework`, `port_name`, `agent`, `zone` and `health`."

    BalancingState:
      description: The state of a backend in the load balancer.
      type: string
      enum: [in, ejected, pending, standby, draining]

    Backend:
      description: A backend of a VIP.
      type: object
      required: [ip, port, endpoint, weight, connections, ejected, starting, standby, pending, state, last_resort]
      properties:
        ip:
          description: IP address.
          type: string
        port:
          description: Port.
          type: integer
        endpoint:
          description: IP address and port.
          type: string
        weight:
          description: Weight; with 0, the backend keeps its connections but receives no new ones.
          type: integer
        connections:
          description: Connections from this node since the daemon started or the backend was added.
          type: integer
        ejected:
          description: True if outlier detection on this node has ejected the backend.
          type: boolean
        starting:
          description: True during slow start.
          type: boolean
        standby:
          description: True if the backend is usable but the locality policy or a canary label prefers other backends.
          type: boolean
        pending:
          description: True until the kernel is updated; the backend is being added if its weight is 0, and removed otherwise.
          type: boolean
        state:
          description: Only a backend in the state `in` receives new connections.
          $ref: "#/components/schemas/BalancingState"
        last_resort:
          description: True if the backend receives connections although it fails, because the other backends fail too.
          type: boolean
        source:
          description: The DNS name from which a `[[vip]]` entry has this backend. Omitted for tasks and literal addresses.
          type: string
        host_endpoint:
          description: The published port that the task declares. Present only if this node sends clients directly to the container behind it.
          type: string
        share:
          description: The backend's current share of this node's new connections, from 0 to 1. With the ipvs driver, its relative weight.
          type: number
        open_connections:
          description: The open connections that `least_connections` counts for a backend in use. With the ipvs driver, lists of over 64 VIPs omit it.
          type: integer

    VipCounts:
      description: A VIP with the numbers of its backends.
      type: object
      required: [vip, protocol, address, connections, backends, active_backends]
      properties:
        vip:
          description: DNS name and port, or address and port for a VIP without a name.
          type: string
        protocol:
          description: Transport protocol.
          type: string
          enum: [tcp, udp]
        address:
          description: IP address and port.
          type: string
        connections:
          description: Connections from this node since the daemon started.
          type: integer
        backends:
          description: Number of backends.
          type: integer
        active_backends:
          description: Number of backends that receive new connections.
          type: integer

    VipChanges:
      description: Incremental update of the VIP list.
      type: object
      required: [since, all, vips, gone, connections, open]
      properties:
        since:
          description: Value of `since` for the next request; 0 if `first` truncated the list.
          type: integer
        all:
          description: True if the response replaces all earlier data.
          type: boolean
        more:
          description: Number of VIPs omitted because of `first`; absent if none were omitted.
          type: integer
        vips:
          description: New and changed VIPs.
          type: array
          items: {$ref: "#/components/schemas/VipSummary"}
        gone:
          description: IDs of removed VIPs.
          type: array
          items: {type: integer}
        connections:
          description: "Changed connection counters as a flat list of pairs: the VIP's ID minus the ID in the previous pair, then the counter."
          type: array
          items: {type: integer}
        open:
          description: Full entries for the VIPs listed in the `open` parameter.
          type: array
          items: {$ref: "#/components/schemas/Vip"}

    VipSummary:
      description: A VIP in an incremental update.
      type: object
      required: [id, vip, protocol, address, quarantined, policy, affinity_seconds, apps, nodes, backend]
      properties:
        id:
          description: ID of the VIP; valid until the daemon restarts.
          type: integer
        vip:
          description: DNS name and port, or address and port for a VIP without a name.
          type: string
        protocol:
          description: Transport protocol.
          type: string
          enum: [tcp, udp]
        address:
          description: IP address and port.
          type: string
        quarantined:
          description: True if the kernel rejected this VIP.
          type: boolean
        policy:
          description: Load balancing policy.
          type: string
          enum: [random, round_robin, source_hash, least_connections]
        policy_note:
          description: Present if this node cannot use the requested algorithm; says why.
          type: string
        canary_percent:
          description: Share of the canary; 0 if there is only a standby. Present only if a task has a canary label.
          type: integer
        affinity_seconds:
          description: Session affinity timeout; 0 if affinity is off.
          type: integer
        apps:
          description: Names of the tasks that declare the VIP.
          type: array
          items: {type: string}
        nodes:
          description: Addresses of the nodes that run these tasks, except addresses that appear in `backend`.
          type: array
          items: {type: string}
        backend:
          description: Backends; flags that are false are omitted.
          type: array
          items:
            type: object
            required: [endpoint, weight]
            properties:
              endpoint:
                description: IP address and port.
                type: string
              weight:
                description: Weight; with 0, the backend receives no new connections.
                type: integer
              source:
                description: The DNS name from which a `[[vip]]` entry has this backend.
                type: string
              ejected:
                description: True if outlier detection has ejected the backend.
                type: boolean
              starting:
                description: True during slow start.
                type: boolean
              standby:
                description: True if the locality policy or a canary label prefers other backends.
                type: boolean
              pending:
                description: True until the kernel is updated.
                type: boolean
              state:
                description: The state; omitted if it is `in`.
                type: string
                enum: [in, ejected, pending, standby, draining]
              last_resort:
                description: True if the backend receives connections although it fails, because the other backends fail too.
                type: boolean
        state:
          description: The state of the diagnosis. This key and the next three are omitted for a healthy VIP.
          type: string
          enum: [degraded, failed]
        reason:
          description: A [reason code](reference/problems.md#reason-codes).
          type: string
        usable:
          description: Number of usable backends.
          type: integer
        total:
          description: Number of backends and of tasks that should be backends.
          type: integer

    Task:
      description: A Mesos task that has not terminated.
      type: object
      required: [id, name, made_at, discovery_name, framework, framework_id, agent_id, agent_addresses, agent_zone,
        state, health, health_reason, host_down, agent_unseen, exclusion, addresses, ports, app, reason]
      properties:
        id:
          description: Mesos task ID.
          type: string
        name:
          description: Task name.
          type: string
        made_at:
          description: Creation time in Unix seconds, from a version 1 UUID in the task ID; null if the ID has no plausible time.
          type: [integer, "null"]
        discovery_name:
          description: Name from the task's DiscoveryInfo, or empty.
          type: string
        framework:
          description: Framework name.
          type: string
        framework_id:
          description: Mesos framework ID.
          type: string
        agent_id:
          description: Mesos agent ID.
          type: string
        agent_addresses:
          description: IP addresses of the task's host.
          type: array
          items: {type: string}
        agent_zone:
          description: Fault domain zone of the Mesos agent, or empty.
          type: string
        state:
          description: Mesos task state.
          type: string
          enum: [TASK_STAGING, TASK_STARTING, TASK_RUNNING, TASK_KILLING]
        health:
          description: Health; an `unchecked` task has no health check and receives traffic, a `pending` task awaits its first result.
          type: string
          enum: [unchecked, pending, healthy, unhealthy]
        health_reason:
          description: Details of a pending or failed Marathon health check; empty otherwise, and always empty for Mesos health checks.
          type: string
        host_down:
          description: True if the host is unreachable, which makes the task a last resort backend.
          type: boolean
        agent_unseen:
          description: True if the Mesos master cannot reach the task's Mesos agent.
          type: boolean
        exclusion:
          description: Why the task gets no new connections, whatever its health; `drained` by `muster drain`, `replaced` by another task while unreachable, or `superseded` by a newer `MUSTER_SINGLE` instance.
          type: string
          enum: [none, drained, replaced, superseded]
        addresses:
          description: IP addresses of the container.
          type: array
          items: {type: string}
        ports:
          description: Ports of the task.
          type: array
          items:
            type: object
            required: [name, protocol, number, endpoints, vips]
            properties:
              name:
                description: Port name, or empty.
                type: string
              protocol:
                description: Declared protocol in lowercase, such as `tcp`, `udp` or `h2c`, or empty.
                type: string
              number:
                description: Declared port number.
                type: integer
              endpoints:
                description: Addresses and ports at which other nodes reach this port.
                type: array
                items: {type: string}
              vips:
                description: VIPs declared for this port, such as `web.marathon:80/tcp`.
                type: array
                items: {type: string}
        app:
          description: App ID, such as `/shop/api`.
          type: string
        reason:
          description: "`ok`, or the [reason code](reference/problems.md#reason-codes) for a task that is out of service."
          type: string

    Diagnosis:
      description: The daemon's verdict on an app, a VIP or an ingress route.
      type: object
      required: [state, reason, cause, next_step]
      properties:
        state:
          description: "`degraded` still serves traffic, `failed` does not, and `inactive` is not meant to."
          type: string
          enum: [ok, inactive, degraded, failed]
        reason:
          description: "`ok`, a [reason code](reference/problems.md#reason-codes), or the kind of a problem of this node. New codes may be added."
          type: string
        cause:
          description: The cause in words; empty if the state is `ok`.
          type: string
        next_step:
          description: The suggested action; empty if the state is `ok`.
          type: string

    Impairment:
      description: The tasks of an app, or the backends of a VIP, that are impaired for one reason.
      type: object
      required: [app, vip, reason, count]
      properties:
        app:
          description: App ID; empty for a VIP.
          type: string
        vip:
          description: VIP label; empty for an app.
          type: string
        reason:
          description: A [reason code](reference/problems.md#reason-codes).
          type: string
        count:
          description: Number of tasks or backends; 0 if the whole app is affected.
          type: integer

    BackendState:
      description: A backend of a VIP, or a task that declares the VIP but is not a backend.
      type: object
      required: [endpoint, state, why, connections, task, agent, reason, last_resort, probe]
      properties:
        endpoint:
          description: IP address and port; empty if the task has none yet.
          type: string
        state:
          description: Only a backend in the state `in` receives new connections.
          type: string
          enum: [in, ejected, pending, standby, draining, out, missing]
        why:
          description: The condition in words.
          type: string
        connections:
          description: Connections from this node.
          type: integer
        task:
          description: Task ID; empty if the task has ended.
          type: string
        agent:
          description: Addresses of the task's host.
          type: string
        reason:
          description: A [reason code](reference/problems.md#reason-codes).
          type: string
        last_resort:
          description: True if the backend receives connections although it fails, because the other backends fail too.
          type: boolean
        probe:
          description: "`accepts connections`, `refuses connections` or `does not respond`; empty if the backend was not probed."
          type: string
        source:
          description: The DNS name from which a `[[vip]]` entry has this backend. Omitted for tasks and literal addresses.
          type: string
        probe_passed:
          description: True if the probe found no fault. Omitted if the backend was not probed.
          type: boolean
        share:
          description: The backend's current share of this node's new connections, from 0 to 1. With the ipvs driver, its relative weight.
          type: number
        open_connections:
          description: The open connections that `least_connections` counts for a backend in use. With the ipvs driver, lists of over 64 VIPs omit it.
          type: integer

    VipReport:
      description: The diagnosis of one address of a VIP.
      type: object
      required: [vip, protocol, address, quarantined, planned, policy, backends, label, apps, has_group, usable, total, status]
      properties:
        has_entry:
          description: Present, and true, if a `[[vip]]` entry declares backends.
          type: boolean
        vip:
          description: DNS name and port, or address and port for a VIP without a name.
          type: string
        protocol:
          description: Transport protocol.
          type: string
          enum: [tcp, udp]
        address:
          description: IP address and port.
          type: string
        quarantined:
          description: True if the kernel rejected this VIP.
          type: boolean
        planned:
          description: True if load balancing is disabled.
          type: boolean
        policy:
          description: Load balancing policy in label syntax.
          type: string
        policy_note:
          description: Present if this node cannot use the requested algorithm; says why.
          type: string
        canary_percent:
          description: Share of the canary; 0 if there is only a standby. Present only if a task has a canary label.
          type: integer
        direct_return:
          description: Present only if the VIP has the option `direct_return`.
          $ref: "#/components/schemas/DirectReturn"
        backends:
          description: Backends and other tasks.
          type: array
          items: {$ref: "#/components/schemas/BackendState"}
        label:
          description: Name, port and protocol, such as `web.marathon:80/tcp`.
          type: string
        apps:
          description: IDs of the apps that declare the VIP.
          type: array
          items: {type: string}
        has_group:
          description: True if a task has a MUSTER_GROUP.
          type: boolean
        usable:
          description: Number of usable backends.
          type: integer
        total:
          description: Number of entries in `backends`, without replaced tasks.
          type: integer
        status:
          $ref: "#/components/schemas/Diagnosis"
          description: The verdict on the VIP.

    AppSummary:
      description: An app that has tasks, should have some, or is failing. It is listed once for each name of its tasks.
      type: object
      required: [id, name, tasks, health]
      properties:
        id:
          description: App ID, such as `/shop/api`.
          type: string
        name:
          description: Name in `/v1/calls` and `/v1/policy`, such as `api.shop`.
          type: string
        tasks:
          description: Number of tasks.
          type: integer
        health: {$ref: "#/components/schemas/AppHealth", description: The health record.}

    AppHealth:
      description: The [health record](reference/problems.md#app-health) of an app.
      type: object
      required: [status, usable, wanted, since_seconds, task_failures, failed_attempts, total_attempts, vips, callers, facts]
      properties:
        status: {$ref: "#/components/schemas/Diagnosis", description: The most serious fault.}
        usable: {description: Instances that can receive traffic., type: integer}
        wanted: {description: Instances that the app should have., type: integer}
        since_seconds: {description: Age of the fault; null unless the app is degraded or has failed., type: [integer, "null"]}
        task_failures: {description: Failed tasks in the current crash loop., type: integer}
        failed_attempts: {description: Refused connections and failed ingress requests., type: integer}
        total_attempts: {description: Refused connections plus all ingress requests since the first failure., type: integer}
        vips: {description: The last known VIP labels., type: array, items: {type: string}}
        callers: {description: Descriptions of the callers whose attempts fail., type: array, items: {type: string}}
        facts:
          description: The failures that each node has seen.
          type: array
          items:
            type: object
            required: [app, kind, node, caller, target, detail, failed, total, since_seconds, last_seconds, reason, partial]
            properties:
              app: {description: App ID., type: string}
              kind: {description: The source., type: string, enum: [task_failures, marathon, refused, backends, route, unserved, not_queued]}
              node: {description: Address of the node that saw the failures., type: string}
              caller: {description: The refused app or address; empty for processes on the host network., type: string}
              target: {description: "The VIP, route or task.", type: string}
              detail: {description: The last error., type: string}
              failed: {description: Number of failed tasks or attempts., type: integer}
              total: {description: Number of attempts., type: integer}
              since_seconds: {description: Age of the first failure., type: integer}
              last_seconds: {description: Age of the last failure., type: integer}
              reason: {description: The reason code of a `backends` or `unserved` fact., type: string}
              partial: {description: Whether some clients of the route or app still succeed., type: boolean}

    AppLabel:
      description: A valid label that configures muster.
      type: object
      required: [name, value]
      properties:
        name:
          description: Name of the label, and its port or network.
          type: string
        value:
          description: Value; empty if it may contain a secret.
          type: string
        hidden:
          description: True if the value is omitted for that reason.
          type: boolean

    AppDnsName:
      description: A DNS name of an app.
      type: object
      required: [name, use]
      properties:
        name:
          description: Domain name.
          type: string
        use:
          description: Description of the addresses.
          type: string

    AppInstance:
      description: A task of an app.
      type: object
      required: [task, node, endpoints, usable, reason, why]
      properties:
        task:
          description: Task ID.
          type: string
        node:
          description: Addresses of the task's host.
          type: string
        endpoints:
          description: Addresses and ports.
          type: array
          items: {type: string}
        usable:
          description: True if the task can receive traffic.
          type: boolean
        reason:
          description: A [reason code](reference/problems.md#reason-codes).
          type: string
        why:
          description: The condition in words.
          type: string

    AppRoute:
      description: One port of an app, on the edge nodes that agree on its status.
      type: object
      required: [routes, nodes, endpoints, usable, total, status]
      properties:
        routes:
          description: Hosts with their paths, and the service port.
          type: array
          items: {type: string}
        nodes:
          description: Addresses of the edge nodes.
          type: array
          items: {type: string}
        endpoints:
          description: Up to 32 instances that receive requests.
          type: array
          items: {type: string}
        usable:
          description: Number of usable instances.
          type: integer
        total:
          description: Number of instances.
          type: integer
        status:
          $ref: "#/components/schemas/Diagnosis"
          description: The verdict on the route.

    App:
      description: The diagnosis of an app.
      type: object
      required: [app, status, findings, labels, names, instances, usable, total, vips, routes, policy, denied, unheard, health]
      properties:
        health: {$ref: "#/components/schemas/AppHealth", description: The health record.}
        app:
          description: App ID.
          type: string
        status:
          $ref: "#/components/schemas/Diagnosis"
          description: The first finding, or the state `ok`.
        findings:
          description: All findings, the most serious first.
          type: array
          items: {$ref: "#/components/schemas/Diagnosis"}
        labels:
          description: Valid labels. Ignored labels are findings.
          type: array
          items: {$ref: "#/components/schemas/AppLabel"}
        names:
          description: DNS names.
          type: array
          items: {$ref: "#/components/schemas/AppDnsName"}
        instances:
          description: Up to 100 tasks, the unusable ones first.
          type: array
          items: {$ref: "#/components/schemas/AppInstance"}
        usable:
          description: Number of usable tasks.
          type: integer
        total:
          description: Number of tasks, without replaced ones.
          type: integer
        vips:
          description: VIPs, as this node sees them.
          type: array
          items: {$ref: "#/components/schemas/VipReport"}
        routes:
          description: Ingress routes on all edge nodes.
          type: array
          items: {$ref: "#/components/schemas/AppRoute"}
        policy:
          description: The app's network policy.
          type: array
          items: {$ref: "#/components/schemas/ProtectedApp"}
        denied:
          description: Recent denials from and to the app, with app IDs.
          type: array
          items: {$ref: "#/components/schemas/PolicyDenial"}
        unheard:
          description: Nodes that did not contribute.
          type: array
          items: {$ref: "#/components/schemas/MissingNode"}

    Records:
      description: DNS records.
      type: object
      required: [serial, more, records]
      properties:
        serial:
          description: Serial number of the zones.
          type: integer
        more:
          description: True if `limit` truncated the list.
          type: boolean
        records:
          description: Records sorted by name and type, excluding SOA records.
          type: array
          items:
            type: object
            required: [name, type, data]
            properties:
              name:
                description: Fully qualified name.
                type: string
              type:
                description: Record type, such as `A`, `AAAA` or `SRV`.
                type: string
              data:
                description: Record data as text.
                type: string

    Changes:
      description: Recent events.
      type: object
      required: [changes]
      properties:
        changes:
          description: Up to 200 events, newest first.
          type: array
          items:
            type: object
            required: [id, at, what, text]
            properties:
              id:
                description: Event ID; increases, even across restarts.
                type: integer
              at:
                description: Time of the event in Unix seconds.
                type: number
              what:
                description: Backend event, where `back` means that the backend now receives traffic. `failed` is a failed task or the start of a Mesos outage, and `recovered` is the end of that outage. `other` covers all remaining events.
                type: string
                enum: [joined, left, draining, ejected, back, failed, recovered, other]
              text:
                description: Description of the event.
                type: string

    Edge:
      description: State of the ingress on an edge node.
      type: object
      required: [haproxy, certificates, shadowed, overrides, problems, apps]
      properties:
        haproxy:
          description: State of HAProxy.
          type: object
          required: [answers, version, pid, addresses, http_port, https_port, own_lines, wants_reload,
            last_reload_seconds, last_error, app_id_port, open_ports, at_connection_limit]
          properties:
            answers:
              description: True if HAProxy responds to the daemon.
              type: boolean
            version:
              description: HAProxy version; empty if unknown.
              type: string
            pid:
              description: Process ID; 0 if unknown.
              type: integer
            addresses:
              description: Listen addresses.
              type: array
              items: {type: string}
            http_port:
              description: Value of `edge.http_port`.
              type: integer
            https_port:
              description: Value of `edge.https_port`.
              type: integer
            own_lines:
              description: Files with custom configuration lines that are in use.
              type: array
              items:
                type: string
                enum: [http.cfg, tcp.cfg]
            wants_reload:
              description: "Reason for a pending reload: apps without a backend section, changed settings, too few server slots, or too few spare sections; empty if none is pending."
              type: string
              enum: ["", apps, settings, slots, spares]
            last_reload_seconds:
              description: Time since the last reload; null if there was none.
              type: [integer, "null"]
            last_error:
              description: Current error of HAProxy, of the access rules in `edge.d` or of writing the configuration, or empty.
              type: string
            app_id_port:
              description: Value of `edge.app_id_port`.
              type: integer
            open_ports:
              description: Ports that the configuration opens, in ascending order; empty if HAProxy does not respond.
              type: array
              items: {type: integer}
            at_connection_limit:
              description: HAProxy has reached its global `maxconn`, so new clients wait.
              type: boolean
        certificates:
          description: TLS certificates.
          type: object
          required: [served, refused, unused, expired]
          properties:
            served:
              description: Installed certificates.
              type: array
              items:
                type: object
                required: [file, hosts, ends]
                properties:
                  file:
                    description: File name.
                    type: string
                  hosts:
                    description: Host names in the certificate.
                    type: array
                    items: {type: string}
                  ends:
                    description: Expiry date in UTC, as YYYY-MM-DD.
                    type: string
            refused:
              description: Rejected certificate files.
              type: array
              items:
                type: object
                required: [file, why]
                properties:
                  file:
                    description: File name.
                    type: string
                  why:
                    description: Reason for the rejection.
                    type: string
            unused:
              description: Other files, such as keys and backups, and certificates that are superseded for some or all hosts.
              type: array
              items:
                type: object
                required: [file, why]
                properties:
                  file:
                    description: File name.
                    type: string
                  why:
                    description: What the file is used for, or why it is not used.
                    type: string
            expired:
              description: Refused certificates that have expired while a route needs them.
              type: array
              items:
                type: object
                required: [file, hosts, ends]
                properties:
                  file:
                    description: File name.
                    type: string
                  hosts:
                    description: Routed hosts that no other certificate covers.
                    type: array
                    items: {type: string}
                  ends:
                    description: Expiry date.
                    type: string
        shadowed:
          description: Routes that receive no requests because another app takes precedence.
          type: array
          items:
            type: object
            required: [app, port, what, goes_to, role, intended]
            properties:
              app:
                description: ID of the app that receives no requests.
                type: string
              port:
                description: Index of the app's port.
                type: integer
              what:
                description: Conflicting route, such as `www.example.org/api` or `:10001`.
                type: string
              goes_to:
                description: ID of the app that receives the requests.
                type: string
              role:
                description: A `standby` takes over if the route's owner has no usable instance. That owner is then `displaced`.
                type: string
                enum: [outranked, standby, displaced]
              intended:
                description: The standby has an explicit, lower `BACKEND_WEIGHT`.
                type: boolean
        overrides:
          description: Labels of one app that also apply to another app's requests, because their routes overlap.
          type: array
          items:
            type: object
            required: [app, by, label]
            properties:
              app:
                description: ID of the affected app.
                type: string
              by:
                description: ID of the app that has the label.
                type: string
              label:
                description: Label name, such as `HAPROXY_0_AUTH`.
                type: string
        problems:
          description: Problems with labels, ports and custom configuration files.
          type: array
          items:
            type: object
            required: [app, label, what]
            properties:
              app:
                description: App ID; empty if the problem does not belong to an app.
                type: string
              label:
                description: Affected label, setting, port or file.
                type: string
              what:
                description: Description, worded to follow the value of `label`.
                type: string
              hosts:
                description: For a label problem, the hosts of its port if that port is disabled.
                type: array
                items: {type: string}
        apps:
          description: One entry for each exposed port of an app.
          type: array
          items: {$ref: "#/components/schemas/EdgeApp"}
        lookup:
          $ref: "#/components/schemas/RouteLookup"
          description: Present only with the parameter `port`.
        internal_ports:
          description: Service ports that accept only clients in `edge.internal_networks`. Omitted if there are none.
          type: array
          items: {type: integer}

    RouteLookup:
      description: What the ingress does with one request.
      type: object
      required: [app, port, ambiguous_path, reserved_domain, reserved_for, redirect_to_https, root_redirect, password_app, canary_app, canary_port]
      properties:
        app:
          description: App that has the matching route, or empty.
          type: string
        port:
          description: Index of the app's port.
          type: integer
        ambiguous_path:
          description: True if the request gets status 400 because of its path.
          type: boolean
        reserved_domain:
          description: Entry of `edge.domains` that leaves the request without a route, or empty.
          type: string
        reserved_for:
          description: Marathon group that owns this domain.
          type: string
        redirect_to_https:
          description: True if the route redirects HTTP requests to HTTPS.
          type: boolean
        root_redirect:
          description: Redirect target for `/`, or empty.
          type: string
        password_app:
          description: Another app whose `AUTH` applies to the request, or empty.
          type: string
        canary_app:
          description: The route's canary, or empty.
          type: string
        canary_port:
          description: Index of the canary's port.
          type: integer

    EdgeApp:
      description: An app's port that an edge node exposes.
      type: object
      required: [app, port, service_port, mode, hosts, paths, any_case_paths, weight, redirect_to_https, root_redirect,
        cut_path, certificate, bind_address, backend, waits_for_reload, without_slot, left_out, instances, sessions,
        open_sessions, responses, connect_errors, retries, canary_percent, standby, tls_passthrough, server_options, routes, usable, status]
      properties:
        app:
          description: App ID, or a slash and the name of the deployment group. A suffix in parentheses resolves a conflict.
          type: string
        port:
          description: "Index of the port: `{n}` in `HAPROXY_{n}_` labels."
          type: integer
        service_port:
          description: Service port; null if unknown.
          type: [integer, "null"]
        mode:
          description: Proxy mode.
          type: string
          enum: [http, tcp]
        hosts:
          description: Virtual hosts. `*` matches any host, `*.` one subdomain level, and `**.` deeper levels.
          type: array
          items: {type: string}
        paths:
          description: Case-sensitive path prefixes.
          type: array
          items: {type: string}
        any_case_paths:
          description: Case-insensitive path prefixes. If both lists are empty, all paths match.
          type: array
          items: {type: string}
        weight:
          description: Priority of the routing rule; higher values match first.
          type: integer
        redirect_to_https:
          description: True if HTTP requests are redirected to HTTPS.
          type: boolean
        root_redirect:
          description: Redirect target for `/`, or empty.
          type: string
        cut_path:
          description: Prefix that is removed from request paths, or empty.
          type: string
        certificate:
          description: Certificate file for TLS on the service port, or empty.
          type: string
        bind_address:
          description: Listen address of the service port; empty for the default.
          type: string
        canary_percent:
          description: Share of another app's requests that this port receives; null unless it is a canary.
          type: [integer, "null"]
        standby:
          description: True if no instance is usable. The port then yields to an app with the same route, unless that app has weaker access rules.
          type: boolean
        tls_passthrough:
          description: True if TLS connections are forwarded to the app undecrypted.
          type: boolean
        server_options:
          description: HAProxy options for connections to the instances, such as `ssl` or `proto h2`.
          type: array
          items: {type: string}
        backend:
          description: Name of the HAProxy backend section; empty if none is assigned yet.
          type: string
        waits_for_reload:
          description: True if the port is waiting for an HAProxy reload.
          type: boolean
        without_slot:
          description: Number of instances that have no server slot yet.
          type: integer
        left_out:
          description: Reason why HAProxy rejected this port's configuration or cannot check a password for its routes, or empty.
          type: string
        service_port_error:
          description: Reason why the service port is closed, or empty. Routes by host name are unaffected.
          type: string
        instances:
          description: Tasks of the app.
          type: array
          items:
            type: object
            required: [endpoint, state, task]
            properties:
              endpoint:
                description: IP address and port.
                type: string
              state:
                description: "`in` receives requests; `rests` was replaced by a newer version; `unfit` is not running, not healthy, or does not accept connections from this node; `host down` is on an unreachable host; `agent unreachable` is on a Mesos agent that the master cannot reach; `drained` and `replaced` (also for a superseded task) reflect the task's `exclusion`."
                type: string
                enum: [in, rests, unfit, host down, agent unreachable, drained, replaced]
              reason:
                description: A [reason code](reference/problems.md#reason-codes).
                type: string
              last_resort:
                description: True if the instance receives requests only because no other instance is usable.
                type: boolean
              task:
                description: Task ID.
                type: string
        sessions:
          description: Total number of requests in mode `http`, or connections in mode `tcp`.
          type: integer
        open_sessions:
          description: Number of current sessions.
          type: integer
        responses:
          description: Response counts by status class; empty in mode `tcp` and without statistics from HAProxy.
          type: object
          properties:
            1xx:
              description: Informational responses.
              type: integer
            2xx:
              description: Successful responses.
              type: integer
            3xx:
              description: Redirects.
              type: integer
            4xx:
              description: Client errors.
              type: integer
            5xx:
              description: Server errors.
              type: integer
        connect_errors:
          description: Number of failed connections to instances.
          type: integer
        retries:
          description: Number of retries.
          type: integer
        routes:
          description: Hosts with their paths, and the service port, such as `www.example.org/api` and `:10001`.
          type: array
          items: {type: string}
        usable:
          description: Number of usable instances.
          type: integer
        status:
          $ref: "#/components/schemas/Diagnosis"
          description: The verdict on the route.

    Networks:
      description: Overlay networks. Values are empty, 0 or false on a node without an overlay network.
      type: object
      required: [address, port, mtu, works, mended, problems, without, networks]
      properties:
        address:
          description: Address of this node.
          type: string
        port:
          description: UDP port of the VXLAN tunnel.
          type: integer
        mtu:
          description: MTU of container interfaces.
          type: integer
        works:
          description: True if the latest network configuration has been applied to the kernel.
          type: boolean
        mended:
          description: Number of times the daemon repaired kernel entries that another process changed.
          type: integer
        problems:
          description: Descriptions of current problems.
          type: array
          items: {type: string}
        without:
          description: Addresses of live nodes that have no network configured.
          type: array
          items: {type: string}
        restart:
          description: Local containers whose address is no longer in this node's subnets.
          type: array
          items:
            type: object
            required: [address, container, reachable]
            properties:
              address:
                description: Address of the container.
                type: string
              container:
                description: Container ID; empty if unknown.
                type: string
              reachable:
                description: True if other nodes still route the container's previous range.
                type: boolean
        networks:
          description: Configured networks.
          type: array
          items:
            type: object
            required: [name, subnet, docker, addresses, full, nodes]
            properties:
              name:
                description: Network name.
                type: string
              subnet:
                description: IPv4 prefix of the network.
                type: string
              subnet6:
                description: IPv6 prefix of the network; absent if none is configured.
                type: string
              docker:
                description: True if the upper half of each node's subnet is reserved for Docker containers.
                type: boolean
              addresses:
                description: Number of container addresses in this node's subnets.
                type: integer
              full:
                description: True if a node is waiting for a subnet and none is free.
                type: boolean
              nodes:
                description: Nodes that participate in the network or own a subnet.
                type: array
                items:
                  type: object
                  required: [address, subnets, used, mtu, full_sized, differs, takes_part, host_down, unresponsive]
                  properties:
                    address:
                      description: Address of the node.
                      type: string
                    subnets:
                      description: IPv4 subnets allocated to the node.
                      type: array
                      items: {type: string}
                    used:
                      description: Number of addresses in use; approximate for other nodes.
                      type: integer
                    mtu:
                      description: MTU of the path to the node's containers; 0 for this node and for nodes that do not participate.
                      type: integer
                    full_sized:
                      description: True if packets of that size reach the node; null if unknown.
                      type: [boolean, "null"]
                    differs:
                      description: True if the node configures the network differently.
                      type: boolean
                    takes_part:
                      description: True if the node currently announces the network.
                      type: boolean
                    host_down:
                      description: True if the node's host is down.
                      type: boolean
                    unresponsive:
                      description: True if the node's daemon runs, but probes through the tunnel get no response.
                      type: boolean
                    path:
                      description: The path to the node's containers. Present only with `network.direct`, and not for this node.
                      type: object
                      required: [type, reason, detail]
                      properties:
                        type:
                          description: Whether packets are encapsulated.
                          type: string
                          enum: [direct, tunnel]
                        reason:
                          description: Why this path is in use; see docs/guides/routing.md.
                          type: string
                          enum: [verified, probing, no_response, other_segment, no_route, blocked_locally, not_offered, daemon_down]
                        detail:
                          description: An explanation of the reason.
                          type: string

    Calls:
      description: Service map.
      type: object
      required: [calls, more, unheard]
      properties:
        calls:
          description: Pairs of client and destination, busiest first.
          type: array
          items:
            type: object
            required: [from, kind, to, apps, open, per_second, nodes, failed_per_second]
            properties:
              from:
                description: Name or address of the client; may be empty for an unidentified process.
                type: string
              kind:
                description: "Type of client: an app, a host process outside any known task, an external address routed through a node, an edge node, or a caller that network policy denies or audits."
                type: string
                enum: [app, process, address, edge, denied, audited]
              to:
                description: VIP, such as `web.marathon:80/tcp`, or the host requested from an edge node.
                type: string
              apps:
                description: Apps behind the destination.
                type: array
                items: {type: string}
              open:
                description: Open connections; for UDP, sockets that exchanged datagrams in the last few minutes.
                type: integer
              per_second:
                description: New connections per second, averaged over 10 seconds, or over up to two minutes at low rates.
                type: number
              failed_per_second:
                description: Connections that were refused or whose first retransmission got no response, or failed ingress requests, per second, averaged over 5 seconds.
                type: number
              nodes:
                description: Addresses of the nodes where the connections originate.
                type: array
                items: {type: string}
        more:
          description: Number of connections omitted because of size limits.
          type: integer
        unheard:
          description: Nodes whose data is missing.
          type: array
          items:
            type: object
            required: [node, why]
            properties:
              node:
                description: Address of the node.
                type: string
              why:
                description: Reason why the data is missing.
                type: string
        apps:
          description: Apps or clients that match the `app` parameter; present only with that parameter.
          type: array
          items: {type: string}
        vips:
          description: VIPs of the matching apps; present only with the `app` parameter.
          type: array
          items:
            type: object
            required: [vip, serves]
            properties:
              vip:
                description: VIP, such as `web.marathon:80/tcp`.
                type: string
              serves:
                description: True if at least one of the VIP's tasks can receive connections.
                type: boolean

    Policy:
      description: Network policy of the cluster.
      type: object
      required: [nodes, apps, denied, problems, unheard]
      properties:
        nodes:
          description: Nodes that responded.
          type: array
          items:
            type: object
            required: [node, mode, containers]
            properties:
              node:
                description: Address of the node.
                type: string
              mode:
                description: Policy mode.
                type: string
                enum: ["off", audit, enforce]
              containers:
                description: Containers that have a group.
                type: integer
        apps:
          description: Protected apps.
          type: array
          items: {$ref: "#/components/schemas/ProtectedApp"}
        denied:
          description: Connections of the last 24 hours that the labels do not allow, newest first.
          type: array
          items: {$ref: "#/components/schemas/PolicyDenial"}
        local_callers:
          description: Callers that are allowed only because they run on the container's node.
          type: array
          items: {$ref: "#/components/schemas/PolicyDenial"}
        unprotected:
          description: Overlay apps that accept all connections.
          type: array
          items: {type: string}
        truncated:
          description: True if there were too many callers or ports to list.
          type: boolean
        problems:
          description: Open containers, unknown groups and other problems.
          type: array
          items: {type: string}
        suggestion:
          description: MUSTER_ALLOW that also allows the audited and local callers; present only with the `app` parameter.
          type: string
        unheard:
          description: Nodes whose data is missing.
          type: array
          items: {$ref: "#/components/schemas/MissingNode"}

    ProtectedApp:
      description: An app and its policy labels.
      type: object
      required: [app, group, allow, enforced, containers]
      properties:
        app:
          description: Task name, or the container's address if it has no task.
          type: string
        group:
          description: MUSTER_GROUP; empty if only default deny closes the app.
          type: string
        allow:
          description: Normalized MUSTER_ALLOW.
          type: string
        enforced:
          description: False in audit mode.
          type: boolean
        containers:
          description: Containers with these labels.
          type: integer

    MissingNode:
      description: A node whose data is missing.
      type: object
      required: [node, why]
      properties:
        node:
          description: Address of the node.
          type: string
        why:
          description: Reason why the data is missing.
          type: string

    PolicyDenial:
      description: Connections of one caller to one port.
      type: object
      required: [from, source, to, port, protocol, enforced, packets, last_seconds]
      properties:
        from:
          description: App or address of the caller.
          type: string
        source:
          description: MUSTER_ALLOW source that matches the caller; empty for a container without a group.
          type: string
        to:
          description: Target app.
          type: string
        port:
          description: Port in the container.
          type: integer
        protocol:
          description: Transport protocol.
          type: string
          enum: [tcp, udp]
        enforced:
          description: False in audit mode.
          type: boolean
        packets:
          description: TCP connection attempts, or UDP datagrams.
          type: integer
        last_seconds:
          description: Age of the latest packet.
          type: integer
        kind:
          description: >-
            `probe` comes from `muster trace` or `muster connectivity`. `unidentified` has lost its address to a node's NAT.
            `egress` matches `policy.egress_deny`. `own_node` occurs only in `local_callers`.
          type: string
          enum: [client, probe, unidentified, egress, own_node]

    PolicyVerdicts:
      description: Verdicts of network policy.
      type: object
      required: [verdicts, unheard]
      properties:
        verdicts:
          description: Verdicts.
          type: array
          items:
            type: object
            required: [to, source, verdict, reason]
            properties:
              to:
                description: Requested endpoint.
                type: string
              source:
                description: Address of the caller as the target node sees it; empty if no node has the endpoint.
                type: string
              verdict:
                description: Result; `open` if the endpoint is not protected.
                type: string
                enum: [allowed, denied, audited, open, unknown]
              reason:
                description: Deciding label or setting.
                type: string
        unheard:
          description: Nodes whose data is missing.
          type: array
          items:
            type: object
            required: [node, why]
            properties:
              node:
                description: Address of the node.
                type: string
              why:
                description: Reason why the data is missing.
                type: string

    Connections:
      description: Open TCP connections to a set of backends.
      type: object
      required: [open, complete, backends, receiving, nodes]
      properties:
        open:
          description: Total number of open connections.
          type: integer
        complete:
          description: False if a node that may have connections did not report them.
          type: boolean
        backends:
          description: Matching backends.
          type: array
          items:
            type: object
            required: [endpoint, task, open]
            properties:
              endpoint:
                description: IP address and port.
                type: string
              task:
                description: Task ID.
                type: string
              open:
                description: Number of open connections to the backend.
                type: integer
        receiving:
          description: Matching tasks that can still receive new connections.
          type: array
          items:
            type: object
            required: [task, why]
            properties:
              task:
                description: Task ID.
                type: string
              why:
                description: The reason, as text.
                type: string
        nodes:
          description: Nodes that have connections or did not report.
          type: array
          items:
            type: object
            required: [address, open, why]
            properties:
              address:
                description: Address of the node.
                type: string
              open:
                description: Number of open connections from the node.
                type: integer
              why:
                description: Reason why the node did not report, or empty.
                type: string

    Arrived:
      description: Progress of a deployment.
      type: object
      required: [app, arrived, why, tasks, nodes]
      properties:
        app:
          description: Value of the `app` parameter.
          type: string
        arrived:
          description: True if all tasks are ready and all nodes serve the same tasks.
          type: boolean
        why:
          description: Reason why `arrived` is false, or empty.
          type: string
        tasks:
          description: Number of the app's tasks, without those on unreachable agents unless it has no others.
          type: integer
        nodes:
          description: Result for each node; empty until the tasks are ready on the responding node.
          type: array
          items:
            type: object
            required: [node, address, arrived, why]
            properties:
              node:
                description: Node ID.
                type: string
              address:
                description: Address of the node.
                type: string
              arrived:
                description: True if the node's load balancer and DNS records are up to date.
                type: boolean
              why:
                description: Reason why the node is not up to date, or empty.
                type: string

    Connectivity:
      description: Result of the connectivity test.
      type: object
      required: [good, nodes, tries, vip, failed]
      properties:
        good:
          description: True if no check failed.
          type: boolean
        nodes:
          description: Number of nodes that ran the test.
          type: integer
        tries:
          description: Maximum number of other nodes that each node tests.
          type: integer
        vip:
          description: Name and port of the tested VIP; empty if no named TCP VIP has a usable backend.
          type: string
        failed:
          description: Failed checks.
          type: array
          items:
            type: object
            required: [from, to, what, why, remedy]
            properties:
              from:
                description: Address of the node that ran the check.
                type: string
              to:
                description: "Destination: an address, an address and port, or the VIP."
                type: string
              what:
                description: "Failed check: gossip over TCP or UDP, a connection to the VIP, resolution of its name, a connection to a task or a Mesos agent, the tunnel of direct return, or `answer` if a node returned no result. A node that is down has only this entry."
                type: string
                enum: [tcp, udp, vip, name, answer, task, agent, tunnel]
              why:
                description: Error message.
                type: string
              remedy:
                description: Suggested fix, or empty.
                type: string
        untested:
          description: Paths that could not be tested, with the reasons. They are not failures.
          type: array
          items: {type: string}

    MesosDnsVersion:
      description: Version in Mesos-DNS's format.
      type: object
      required: [Service, URL, Version]
      properties:
        Service:
          description: Name of the emulated service.
          type: string
          enum: [Mesos-DNS]
        URL:
          description: URL of the Mesos-DNS project.
          type: string
        Version:
          description: "`muster`, a space, and the version of muster."
          type: string

    MesosDnsConfig:
      description: DNS settings in Mesos-DNS's format.
      type: object
      required: [RefreshSeconds, Port, Timeout, StateTimeoutSeconds, ZkDetectionTimeout, HttpPort, TTL,
        SRVRecordDefaultWeight, SOASerial, SOARefresh, SOARetry, SOAExpire, SOAMinttl, SOAMname, SOARname, Masters,
        ZoneResolvers, Resolvers, IPSources, Zk, Domain, File, Listener, HTTPListener, RecurseOn, DnsOn, HttpOn,
        ExternalOn, EnforceRFC952, SetTruncateBit, EnumerationOn, MesosHTTPSOn, CACertFile, CertFile, KeyFile,
        MesosCredentials, IAMConfigFile, MesosAuthentication]
      properties:
        RefreshSeconds:
          description: Always 1.
          type: integer
        Port:
          description: Port of the first `dns.listen` address.
          type: integer
        Timeout:
          description: Always 5.
          type: integer
        StateTimeoutSeconds:
          description: Always 5.
          type: integer
        ZkDetectionTimeout:
          description: Always 0.
          type: integer
        HttpPort:
          description: Port of the first `dns.http_listen` address, or else of `metrics.listen`.
          type: integer
        TTL:
          description: Value of `dns.ttl_seconds`.
          type: integer
        SRVRecordDefaultWeight:
          description: Weight of SRV records.
          type: integer
        SOASerial:
          description: Serial number of the zones.
          type: integer
        SOARefresh:
          description: Refresh interval of the SOA record, in seconds.
          type: integer
        SOARetry:
          description: Retry interval of the SOA record, in seconds.
          type: integer
        SOAExpire:
          description: Expiry time of the SOA record, in seconds.
          type: integer
        SOAMinttl:
          description: Minimum TTL of the SOA record, in seconds.
          type: integer
        SOAMname:
          description: Primary name server of the SOA record.
          type: string
        SOARname:
          description: Mailbox of the SOA record.
          type: string
        Masters:
          description: Value of `mesos.masters`.
          type: array
          items: {type: string}
        ZoneResolvers:
          description: Upstreams of each zone in `dns.zones`.
          type: object
          additionalProperties: {type: array, items: {type: string}}
        Resolvers:
          description: Value of `dns.upstreams`; empty if unset.
          type: array
          items: {type: string}
        IPSources:
          description: Value of `dns.ip_sources`.
          type: array
          items: {type: string}
        Zk:
          description: Always empty.
          type: string
        Domain:
          description: Value of `dns.domain`.
          type: string
        File:
          description: Always empty.
          type: string
        Listener:
          description: First `dns.listen` address.
          type: string
        HTTPListener:
          description: First `dns.http_listen` address, or else that of `metrics.listen`.
          type: string
        RecurseOn:
          description: False if `dns.upstreams` is an empty list.
          type: boolean
        DnsOn:
          description: Always true.
          type: boolean
        HttpOn:
          description: Always true.
          type: boolean
        ExternalOn:
          description: Same as `RecurseOn`.
          type: boolean
        EnforceRFC952:
          description: True if names are restricted to RFC 952.
          type: boolean
        SetTruncateBit:
          description: Always true.
          type: boolean
        EnumerationOn:
          description: Value of `dns.enumerate`.
          type: boolean
        MesosHTTPSOn:
          description: Always false.
          type: boolean
        CACertFile:
          description: Always empty.
          type: string
        CertFile:
          description: Always empty.
          type: string
        KeyFile:
          description: Always empty.
          type: string
        MesosCredentials:
          description: Placeholder; credentials are never disclosed.
          type: object
          required: [Principal, Secret]
          properties:
            Principal:
              description: Always empty.
              type: string
            Secret:
              description: Always empty.
              type: string
        IAMConfigFile:
          description: Always empty.
          type: string
        MesosAuthentication:
          description: Always empty.
          type: string

    MesosDnsHost:
      description: An A or AAAA record.
      type: object
      required: [host, ip]
      properties:
        host:
          description: Queried name in lowercase, with a trailing dot.
          type: string
        ip:
          description: IP address.
          type: string

    MesosDnsService:
      description: An SRV record with an address of its target.
      type: object
      required: [service, host, ip, port]
      properties:
        service:
          description: Queried name.
          type: string
        host:
          description: Target of the SRV record.
          type: string
        ip:
          description: IP address of the target.
          type: string
        port:
          description: Port, as a string.
          type: string

    MesosDnsEnumeration:
      description: DNS records by framework and task.
      type: object
      required: [frameworks]
      properties:
        frameworks:
          description: Frameworks.
          type: array
          items:
            type: object
            required: [name, tasks]
            properties:
              name:
                description: Framework name.
                type: string
              tasks:
                description: Tasks that have DNS records.
                type: array
                items:
                  type: object
                  required: [name, id, records]
                  properties:
                    name:
                      description: Task name.
                      type: string
                    id:
                      description: Task ID.
                      type: string
                    records:
                      description: The task's records in `dns.domain`.
                      type: array
                      items:
                        type: object
                        required: [name, host, rtype]
                        properties:
                          name:
                            description: Fully qualified name.
                            type: string
                          host:
                            description: IP address, or target and port of an SRV record.
                            type: string
                          rtype:
                            description: Record type.
                            type: string
                            enum: [A, AAAA, SRV]

    MesosDnsZone:
      description: Contents of the `dns.domain` zone.
      type: object
      required: [TTL, Serial, RefreshSeconds, Mname, Rname, Domain, Records]
      properties:
        TTL:
          description: TTL of the records, in seconds.
          type: integer
        Serial:
          description: Serial number of the zone.
          type: integer
        RefreshSeconds:
          description: Always 1.
          type: integer
        Mname:
          description: Primary name server of the SOA record.
          type: string
        Rname:
          description: Mailbox of the SOA record.
          type: string
        Domain:
          description: Value of `dns.domain`.
          type: string
        Records:
          description: Records by type.
          type: object
          required: [As, AAAAs, SRVs]
          properties:
            As:
              description: IPv4 addresses by name.
              type: object
              additionalProperties: {type: array, items: {type: string}}
            AAAAs:
              description: IPv6 addresses by name.
              type: object
              additionalProperties: {type: array, items: {type: string}}
            SRVs:
              description: SRV targets with ports, by name.
              type: object
              additionalProperties: {type: array, items: {type: string}}
