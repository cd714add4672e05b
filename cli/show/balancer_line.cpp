#include "cli/show/balancer_line.hpp"

#include "cli/ask.hpp"
#include "cli/table.hpp"

namespace muster::cli {

std::string balancer_line(const boost::json::value& lb) {
  const std::string driver = text(lb, "driver");
  const std::string error = text(lb, "last_error");
  if (driver == "off") return with_error(driver, error);
  const std::string with = text(lb, "guard") == "iptables" ? " with iptables" : "";
  return with_error(driver + with + ", " + plural(text(lb, "vips"), "VIP") + ", " +
                        plural(text(lb, "backends"), "backend"),
                    error);
}

}  // namespace muster::cli
