muster_library(config
  DIRECTORIES .
  DEPENDS muster::host muster::cluster::core muster::dns::io muster::edge::io muster::lb::io muster::marathon::io
    muster::mesos::io muster::network::core)
