muster_library(host
  DIRECTORIES .
  DEPENDS muster::base::http muster::base::io muster::dns::io muster::mesos::io muster::network::overlay)
