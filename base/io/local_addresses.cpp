#include "base/io/local_addresses.hpp"

#include <bit>
#include <ifaddrs.h>
#include <netinet/in.h>

namespace muster {

std::vector<IpAddress> local_addresses(std::string_view ignored_interface) {
  std::vector<IpAddress> out;
  ifaddrs* list = nullptr;
  if (::getifaddrs(&list) != 0) return out;
  for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next) {
    if (entry->ifa_addr == nullptr || ignored_interface == entry->ifa_name) continue;
    if (entry->ifa_addr->sa_family == AF_INET) {
      const auto* v4 = reinterpret_cast<const sockaddr_in*>(entry->ifa_addr);
      out.emplace_back(std::bit_cast<IpAddress::V4>(v4->sin_addr));
    } else if (entry->ifa_addr->sa_family == AF_INET6) {
      const auto* v6 = reinterpret_cast<const sockaddr_in6*>(entry->ifa_addr);
      out.emplace_back(std::bit_cast<IpAddress::V6>(v6->sin6_addr));
    }
  }
  ::freeifaddrs(list);
  return out;
}

}  // namespace muster
