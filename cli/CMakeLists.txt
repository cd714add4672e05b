muster_library(cli
  HEADERS ask.hpp backend_states.hpp balancer_line.hpp commands.hpp compare.hpp connection_rate.hpp container_way.hpp debug.hpp edge_response.hpp find_vip.hpp front_door.hpp http_client.hpp import.hpp import_draft.hpp import_marathon_lb.hpp json_settings.hpp marathon_line.hpp network_docker.hpp network_install.hpp packet_queues.hpp probe.hpp problems.hpp redact.hpp resolv.hpp resolved.hpp steps.hpp system_files.hpp table.hpp trace_url.hpp web_request.hpp
    control_client.hpp drain.hpp
  SOURCES ask.cpp backend_states.cpp balancer_line.cpp calls.cpp commands.cpp compare.cpp compare_names.cpp compare_vips.cpp container_way.cpp debug.cpp edge.cpp edge_response.cpp edge_compare.cpp find_vip.cpp front_door.cpp http_client.cpp import.cpp import_dcos_dns.cpp import_marathon_lb.cpp import_masters.cpp import_mesos_dns.cpp json_settings.cpp marathon_line.cpp network_docker.cpp network_install.cpp networks.cpp packet_queues.cpp probe.cpp problems.cpp redact.cpp resolv.cpp resolve.cpp resolved.cpp steps.cpp system_files.cpp table.cpp
    connection_rate.cpp top.cpp trace.cpp trace_url.cpp vip.cpp wait.cpp web_request.cpp
    control_client.cpp drain.cpp
  DEPENDS muster::base::io muster::daemon::config muster::dns::io muster::edge::certs muster::edge::core muster::mesos::core muster::network::io Boost::json)

# Apart: the only one that needs to know what a key is.
muster_library(cli::keys
  HEADERS keys.hpp
  SOURCES keys.cpp
  DEPENDS muster::cli muster::gossip::io Boost::json)
