// ServiceMonitor.swift - tells the log and the cluster's status when a filter or Dovecot fails.
//
// Limits    the same failure is logged once per `repeatAfter`.

import Logging
package import NIOCore
import Networking
package import NodeAPI
import Primitives
package import Settings
import Synchronization

package final class ServiceMonitor: Sendable {
    private static let repeatAfter = Duration.seconds(10)

    private let intake: any MessageIntake  // existential: called only for failures
    private let log: Logger
    private let failing = Mutex<[ServiceFault.Service: (reason: String, at: Instant)]>([:])

    init(intake: any MessageIntake, log: Logger) {
        self.intake = intake
        self.log = log
    }

    package func failed(
        _ service: ServiceFault.Service, at address: ServiceAddress, _ reason: String
    ) {
        let now = SystemClock.bootTime()
        // Reported under the lock, so that the status ends with the last result.
        self.failing.withLock { failing in
            if let last = failing[service], last.reason == reason, now - last.at < Self.repeatAfter
            {
                return
            }
            failing[service] = (reason, now)
            self.intake.note(service, reason: "\(address): \(reason)")
            var metadata: Logger.Metadata = ["address": "\(address)", "reason": "\(reason)"]
            guard case .filter(let name) = service else {
                return self.log.warning("Dovecot failed", metadata: metadata)
            }
            metadata["filter"] = .string(name)
            self.log.warning("filter failed", metadata: metadata)
        }
    }

    /// The service has worked, or is not used any more.
    package func clear(_ service: ServiceFault.Service) {
        self.failing.withLock { failing in
            guard !failing.isEmpty, failing.removeValue(forKey: service) != nil else { return }
            self.intake.note(service, reason: nil)
        }
    }
}

extension ServiceAddress {
    /// The caller adds its handler when the future succeeds, which is before the first read.
    package func connect(timeout: Duration, on loop: any EventLoop) -> EventLoopFuture<any Channel>
    {
        switch self {
        case .unix(let path): Dialer.connect(toPath: path, timeout: timeout, on: loop)
        case .inet(let endpoint):
            Dialer.connect(toHost: endpoint.host, port: endpoint.port, timeout: timeout, on: loop) {
                _ in
            }
        }
    }
}
