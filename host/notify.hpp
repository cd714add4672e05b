#pragma once

#include <span>
#include <string_view>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/io/unique_fd.hpp"

namespace muster::host {

/// Tells the service manager that started us, by the protocol of sd_notify(3): `READY=1`,
/// `STOPPING=1`, `STATUS=...`. Without one (NOTIFY_SOCKET is not set), or if it does not listen,
/// nothing happens: nobody waits for it then. Any thread; never blocks. It gets copies of
/// `descriptors`, at most 253 (SCM_MAX_FD).
void notify(std::string_view state, std::span<const int> descriptors = {});

/// Returns true if a service manager receives the messages of notify().
bool has_service_manager();

/// Has the service manager keep copies of these sockets until the next run: who asks while nobody
/// answers then waits for the next run instead of being refused, and sent to another server that
/// does not know the name. Takes FileDescriptorStoreMax= in the unit (systemd.service(5)).
void keep_sockets(std::span<const int> sockets);

/// What it kept of the run before, ours from now on; it has none any more when this returns. Once,
/// at the start of the process: these are descriptors from 3 on (sd_listen_fds(3)).
std::vector<UniqueFd> take_kept_sockets();

/// Has it keep none: this process could not begin to serve, and the next one may not either. Who
/// asks is refused then, and another server is asked at once.
void drop_kept_sockets();

/// Returns true if the service's last three runs have failed in quick succession, according to the
/// count of muster-restart-delay.
bool is_crash_looping();

/// Says `WATCHDOG=1` twice per WATCHDOG_USEC from the executor it runs on, so that a thread that
/// hangs is noticed. Returns at once where no watchdog is set; else runs until cancelled.
boost::asio::awaitable<void> keep_watchdog();

/// Returns true if stderr is connected to the journal, which reads a priority such as `<3>` from
/// the start of each line (systemd.exec(5), JOURNAL_STREAM).
bool stderr_is_journal();

}  // namespace muster::host
