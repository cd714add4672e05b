#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"

namespace muster::host {

enum class Transport : std::uint8_t { tcp, udp_and_tcp };

/// The program that holds one of `wanted`, over any of `transport`: "dnsmasq (pid 812)", or, of
/// what only root may look into, "a program of user dnsmasq". Empty: none is found. Reads /proc,
/// once and for a message to people. `proc`: for tests.
std::string port_owner(const std::vector<Endpoint>& wanted,
                       Transport transport = Transport::udp_and_tcp,
                       const std::filesystem::path& proc = "/proc");

/// What to do about an address that could not be listened on, as the end of a sentence (": ..."),
/// or nothing where the error says all. `option`: what names another one, like "dns.listen".
std::string bind_advice(const ErrorCode& error, const std::vector<Endpoint>& wanted,
                        const std::string& option);

}  // namespace muster::host
