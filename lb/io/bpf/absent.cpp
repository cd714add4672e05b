#include "lb/io/bpf/driver.hpp"
#include "lb/io/bpf/pins.hpp"

/// In the place of driver.cpp where the programs could not be compiled.
namespace muster::lb {

OpenResult open_bpf_driver(const DriverConfig&) {
  return OpenError{Errc::no_bpf_build, "this muster binary was built without driver bpf"};
}

bool is_bpf_driver_built() {
  return false;
}

Result<std::vector<std::string>> retire_bpf(const std::string& table) {
  return bpf::unpin(table);
}

}  // namespace muster::lb
