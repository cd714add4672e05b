find_package(CLI11 REQUIRED)

# Only the executable links the daemon, for agent.cpp.
set(entry_point main.cpp agent.cpp command_help.cpp command_line.cpp)

muster_library(cli
  DIRECTORIES . migrate setup show trace
  EXCLUDE ${entry_point}
  DEPENDS muster::api muster::config muster::host muster::base::io muster::dns::io muster::edge::certs muster::edge::core
    muster::gossip::io muster::mesos::core muster::network::overlay Boost::json Boost::url)

add_executable(muster ${entry_point})
target_link_libraries(muster PRIVATE muster_options muster::daemon muster::cli muster::allocator CLI11::CLI11)
set_target_properties(muster PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
