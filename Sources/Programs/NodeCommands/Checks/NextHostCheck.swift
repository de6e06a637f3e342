// NextHostCheck.swift - next hosts that are not found, or that are this very machine.
//
// Takes     the routes and own domains of a settings file; the resolver that a node would use.
// Gives     a warning for each host that has no address, cannot be resolved now or causes a loop,
//           and for each source address that is not local.
// Limits    `timeout` for all names together.

import NIOCore
import NIOPosix
import Networking
import NodeAPI
import Primitives
import Settings

struct NextHostCheck {
    private static let timeout = Duration.seconds(3)

    let settings: Settings

    func warnings() -> [SettingsFault] {
        let own: [IPAddress]
        do {
            own = try System.enumerateDevices().compactMap {
                $0.address?.ipAddress.flatMap { IPAddress($0) }
            }
        } catch {
            return [
                SettingsFault(
                    what: "the addresses of this machine cannot be read: \(error). Next hops are "
                        + "not checked", remedy: "look at the limits of open files and memory")
            ]
        }
        let names = self.settings.nextHosts.map(\.route)
            .filter { $0.namesHost && $0.scheme != .mx }.map(\.via.writtenHost)
            .filter { IPAddress($0) == nil }.withoutDuplicates
        let answers = self.ask(names) { resolver, name, loop, answer in
            resolver.host(name, ipv6: self.settings.delivery.ipv6, on: loop, answer)
        }
        var found: [String: [IPAddress]] = [:]
        var warnings: [SettingsFault] = []
        for (name, answer) in zip(names, answers) {
            switch answer {
            case .addresses(let addresses, _): found[name] = addresses
            case .failed(let failure):
                warnings.append(
                    SettingsFault(
                        what: "the next hop \(name) cannot be looked up: \(failure.reason)",
                        remedy: "look at dns.servers, or at /etc/resolv.conf"))
            case .noDomain, .noRecords:
                warnings.append(
                    SettingsFault(
                        what: "the next hop \(name) has no address in the DNS",
                        remedy: "look for a typo in route.via, or add the name to the DNS"))
            }
        }
        return warnings + self.circles(found, own) + self.sources(own) + self.returning(own)
            + self.maildirs()
    }

    private func maildirs() -> [SettingsFault] {
        let roots = self.settings.routes.compactMap { $0.createsMailboxes ? nil : $0.maildir?.root }
        return Set(roots).sorted().compactMap { root in
            do throws(FileAccess.Failure) {
                _ = try FileAccess.system.list(root)
                return nil
            } catch {
                return SettingsFault(
                    what: "the folder of mailboxes \(root) \(error.text): its mail waits",
                    remedy: "create or mount it; see Docs/Guides/Maildir.md")
            }
        }
    }

    private func sources(_ own: [IPAddress]) -> [SettingsFault] {
        self.settings.delivery.source.compactMap { IPAddress($0) }
            .filter { !own.contains($0) && !$0.isLoopback }
            .map { source in
                SettingsFault(
                    what: "delivery.source \(source) is not an address of this machine: no mail "
                        + "can leave from it", remedy: "use a local address, or remove it")
            }
    }

    /// Own domains without a route whose first MX is this machine.
    private func returning(_ own: [IPAddress]) -> [SettingsFault] {
        let routed = Set(self.settings.routedDomains)
        let domains = self.settings.relay.domains.filter { domain in
            let wildcards = domain.indices.filter { domain[$0] == "." }.map { "*\(domain[$0...])" }
            return !domain.hasPrefix("*") && routed.isDisjoint(with: [domain, "*"] + wildcards)
        }
        guard !domains.isEmpty else { return [] }
        let hosts = self.ask(domains) { resolver, domain, loop, answer in
            resolver.mx(domain, on: loop) { found in
                switch found {
                case .records(let records, _):
                    answer(records.min { $0.preference < $1.preference }?.host)
                case .noRecords: answer(domain)
                case .null, .noDomain, .failed: answer(nil)
                }
            }
        }
        let pairs = zip(domains, hosts).compactMap { domain, host in host.map { (domain, $0) } }
        let addresses = self.ask(pairs.map(\.1)) { resolver, host, loop, answer in
            resolver.addresses(host, ipv6: true, on: loop, answer)
        }
        return zip(pairs, addresses).compactMap { pair, found in
            guard case .addresses(let list, _) = found,
                list.contains(where: {
                    self.settings.listener(at: $0, port: 25, local: own) != nil
                })
            else { return nil }
            return SettingsFault(
                what:
                    "mail for \(pair.0) would come back: its MX \(pair.1) is this machine, and no "
                    + "route says where it goes", remedy: "add a [[route]] for \(pair.0)")
        }
    }

    /// Routes that loop back to a configured listener through an interface address. `Warnings`
    /// reports the loops that are evident from the settings alone.
    private func circles(_ found: [String: [IPAddress]], _ local: [IPAddress]) -> [SettingsFault] {
        var warnings: [SettingsFault] = []
        for (_, route) in self.settings.nextHosts where route.scheme != .mx {
            let (host, port) = (route.via.writtenHost, route.via.port)
            let addresses = IPAddress(host).map { [$0] } ?? found[host] ?? []
            for address in addresses
            where self.settings.listener(at: address, port: port, local: []) == nil {
                let own = self.settings.listener(at: address, port: port, local: local)
                guard let own else { continue }
                warnings.append(
                    SettingsFault(
                        what: "the next hop \(host) is this machine, and port \(port) the listener "
                            + "\(own.address) of this file: the mail would go in a loop",
                        remedy: "name another host in route.via"))
                break
            }
        }
        return warnings
    }

    /// The answers in the order of the names; none if the resolver cannot start.
    private func ask<Found: Sendable>(
        _ names: [String],
        _ question: (
            Networking.Resolver, String, any EventLoop, @escaping @Sendable (Found) -> Void
        ) -> Void
    ) -> [Found] {
        if names.isEmpty { return [] }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { group.shutdownGracefully { _ in } }
        var configuration = Networking.Resolver.Configuration()
        configuration.servers = self.settings.dns.servers
        configuration.timeout = Self.timeout
        let resolver: Networking.Resolver
        do {
            resolver = try Networking.Resolver(configuration)
        } catch {
            return []  // the node reports this at startup, with the remedy
        }
        defer { resolver.shutdown() }
        let loop = group.next()
        let answers = names.map { name in
            let promise = loop.makePromise(of: Found.self)
            question(resolver, name, loop) { promise.succeed($0) }
            return promise.futureResult
        }
        do {
            return try EventLoopFuture.whenAllSucceed(answers, on: loop).wait()
        } catch {
            return []  // no promise above fails
        }
    }
}
