muster_library(api DIRECTORIES . DEPENDS muster::base Boost::json)
