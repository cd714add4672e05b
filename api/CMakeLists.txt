muster_library(api DIRECTORIES . DEPENDS Boost::json)
