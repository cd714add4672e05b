// The parts of header-only libraries that are compiled once instead of in every unit.

#include <spdlog/spdlog.h>
#include <utility>  // Asio 1.81 uses std::exchange without including this header

#include <boost/asio/impl/src.hpp>

#if FMT_VERSION / 10000 == 9
template void fmt::detail::vformat_to<char>(fmt::detail::buffer<char>&, fmt::string_view,
                                            fmt::format_args, fmt::detail::locale_ref);
#endif
