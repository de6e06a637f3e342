// UnboundContext.swift - a libunbound context that validates answers and forwards only to us.
//
// Standard  RFC 6761 §6.2 (test. may be served by a local server), RFC 8375 (home.arpa.),
//           RFC 6303 (reverse zones of private addresses).

import CUnbound
import Glibc
import MemoryFiles
import Primitives

/// Owns a context and its forwarder socket. After setup, only the resolver's thread uses it.
final class UnboundContext {
    let pointer: OpaquePointer
    let forwarder: ForwarderPort

    /// The validator, if any, for as long as no root check has passed.
    static func beforeRootCheck(
        _ configuration: Resolver.Configuration
    ) throws(ResolverError) -> UnboundContext? {
        configuration.validates ? try UnboundContext(configuration, isStrict: false) : nil
    }

    /// - Parameter isStrict: answers are bogus, not insecure, if an anchor's keys arrive unsigned.
    init(_ configuration: Resolver.Configuration, isStrict: Bool) throws(ResolverError) {
        let forwarder = try ForwarderPort()
        guard let pointer = ub_ctx_create() else {
            throw ResolverError(
                label: "resolver_memory", detail: "libunbound gives no context",
                remedy: "Free memory, or raise the memory limit of this service")
        }
        self.pointer = pointer
        self.forwarder = forwarder
        ub_ctx_debugout(pointer, nil)
        try self.setOptions(isStrict: isStrict, unsignedZones: configuration.unsignedZones)
        try Self.check(ub_ctx_set_fwd(pointer, "127.0.0.1@\(forwarder.port)"), "its server")
        try Self.check(ub_ctx_async(pointer, 1), "a thread")
        guard let file = configuration.trustAnchor else {
            for anchor in RootAnchors.all(with: SystemFile.text(RootAnchors.systemFile) ?? "") {
                try Self.check(ub_ctx_add_ta(pointer, anchor), "a trust anchor")
            }
            try self.openLocalZones(configuration.unsignedZones)
            return
        }
        // libunbound reads the file when it starts, so the path must last until then.
        try withReadablePath(to: file) { path throws(ResolverError) in
            try self.trust(file, at: path)
            try self.openLocalZones(configuration.unsignedZones)
        }
    }

    /// Ends libunbound's thread and waits for it.
    deinit { ub_ctx_delete(self.pointer) }

    /// The descriptors to poll: libunbound's results, then its queries.
    var sources: [pollfd] {
        ([ub_fd(self.pointer)] + self.forwarder.sockets).map {
            pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
        }
    }

    /// Checks the file now. libunbound reads it later, when an error could not name the setting.
    private func trust(_ file: String, at path: String) throws(ResolverError) {
        let remedy = "Give a file of DS or DNSKEY records, as of the package dns-root-data"
        guard access(path, R_OK) == 0 else {
            let reason = strerror(errno).map { String(cString: $0) } ?? "error \(errno)"
            throw ResolverError(
                label: "resolver_trust_anchor", detail: "dns.trust_anchor \(file): \(reason)",
                remedy: remedy)
        }
        try Self.check(
            ub_ctx_add_ta_file(self.pointer, path), "dns.trust_anchor \(file)",
            label: "resolver_trust_anchor", remedy: remedy)
    }

    /// Removes built-in zones that libunbound would block but a local server may serve. The first
    /// call starts libunbound, so configuration errors surface here.
    private func openLocalZones(_ unsignedZones: [String]) throws(ResolverError) {
        for zone in ["test.", "home.arpa."] + unsignedZones {
            try Self.check(
                ub_ctx_zone_remove(self.pointer, zone), "to start", label: "resolver_start",
                remedy: "Check dns.trust_anchor")
        }
    }

    private func setOptions(isStrict: Bool, unsignedZones: [String]) throws(ResolverError) {
        let options: [(String, String)] = [
            ("module-config:", "validator iterator"),
            // Our forwarder socket is on localhost.
            ("do-not-query-localhost:", "no"),
            ("harden-dnssec-stripped:", isStrict ? "yes" : "no"),
            ("trust-anchor-signaling:", "no"),
            // A public denial must not hide the names of a private zone.
            ("aggressive-nsec:", "no"),
            ("harden-below-nxdomain:", "no"),
            // The reverse names of private addresses are the DNS servers' to give, unsigned.
            ("unblock-lan-zones:", "yes"),
            ("insecure-lan-zones:", "yes"),
            // The DNS servers do the long caching, where an operator can flush it.
            ("cache-max-ttl:", "300"),
            // Small enough to avoid IP fragmentation.
            ("edns-buffer-size:", "1232"),
            // Disable retries: our forwarder tries all servers and always responds, if necessary
            // with a failure.
            ("infra-cache-min-rtt:", "\(2 * Resolver.Limits.longest.inMilliseconds)"),
            ("outbound-msg-retry:", "1"),
            // The library default of 16 would limit concurrent queries.
            ("outgoing-range:", "\(ForwarderPort.queriesMax)"),
            ("num-queries-per-thread:", "2048"),
            ("msg-cache-size:", "4m"),
            ("rrset-cache-size:", "8m"),
            ("infra-keep-probing:", "yes"),
        ]
        for (name, value) in options + unsignedZones.map({ ("domain-insecure:", $0) }) {
            try Self.check(
                ub_ctx_set_option(self.pointer, name, value), "\(name) \(value)",
                remedy: "libunbound 1.17 or newer is needed")
        }
    }

    private static func check(
        _ code: Int32, _ what: String, label: StaticLabel = "resolver_option", remedy: String = ""
    ) throws(ResolverError) {
        guard code != UB_NOERROR.rawValue else { return }
        let reason = ub_strerror(code).map { String(cString: $0) } ?? "error \(code)"
        throw ResolverError(
            label: label, detail: "libunbound refuses \(what): \(reason)", remedy: remedy)
    }
}
