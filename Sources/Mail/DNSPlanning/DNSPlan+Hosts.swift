// DNSPlan+Hosts.swift - the plan's records about machines: A, AAAA, PTR and MX.
//
// Never     changes an MX record, or an address record that another machine may depend on.
// Standard  RFC 8601 §3 (PTR and back), RFC 5321 §5.1 (implicit MX), RFC 4592 (wildcards).

import DKIM
package import Primitives
import Settings

extension DNSPlan {
    /// The address record of a source's EHLO name, and the reverse record of its address.
    func host(_ source: SendingSources.Source) -> [Entry] {
        let forward = self.forward(source)
        var reverse = self.reverse(source, isNameUsable: forward.action != .ask)
        if forward.action == .unknown, reverse.action == .add || reverse.action == .change {
            reverse = reverse.unknown(Zone.Failure("\(source.helo) could not be checked"))
        }
        return [forward, reverse].map {
            var entry = $0
            entry.node = source.node
            if entry.action != .keep, !source.address.isV4, entry.advice == nil {
                entry.advice = "or send only by IPv4: posthouse config set delivery.ipv6 false"
            }
            return entry
        }
    }

    private func rename(_ source: SendingSources.Source) -> String {
        "on \(source.node), run posthouse setup \(self.mail.domain) --hostname "
            + "\(source.node)-relay.\(self.mail.domain)"
    }

    private func forward(_ source: SendingSources.Source) -> Entry {
        let address = source.address
        let helo = source.helo
        let blank = Entry(.ehlo, helo, address.isV4 ? "A" : "AAAA")
        guard Settings.isPublic(hostname: helo) else {
            return blank.ask(
                "\(source.node) sends from \(address) as \(helo), which is not a public name",
                advice: self.rename(source))
        }
        return self.checking(blank) { entry throws(Zone.Failure) in
            let named = try self.zone.addresses(helo)
            if named.contains(address) {
                entry.current = ["\(address)"]
                let finding = "\(helo) has the address \(address)"
                guard source.isAssumed else { return entry.keep(finding) }
                let state = self.sources.state(of: source.node)
                return entry.keep(
                    "\(finding); \(source.node) \(state), and is only assumed to send from it",
                    .warning, advice: self.sources.question(for: source.node, self.mail.domain))
            }
            let finding = "\(helo) does not have the address \(address)"
            if let meant = named.first(where: source.alternatives.contains) {
                return entry.publish(
                    "\(address)", "\(finding), from which \(source.node) sends",
                    advice: "or send from \(meant): add it to delivery.source on \(source.node)")
            }
            let domain = self.mail.domain
            guard let use = try self.zone.use(of: helo, in: domain, besides: self.sources.own)
            else { return entry.publish("\(address)", finding) }
            entry.current = named.map(\.description)
            if try self.zone.exchangers(domain).contains(helo) {
                return entry.ask(
                    "\(finding): \(use); \(source.node) mistakes that server for itself, so it may "
                        + "be unable to deliver mail to \(domain)",
                    advice: self.rename(source))
            }
            let isFormer = !named.isEmpty && self.sources.former.isSuperset(of: named)
            if isFormer, try self.zone.alias(of: helo) == nil {
                return entry.publish("\(address)", "\(helo) has the node's former address")
            }
            return entry.ask(
                "\(finding): \(use)",
                advice: "if that machine is gone, or the record is a mistake, replace the name's "
                    + "records with the address \(address). Otherwise, " + self.rename(source))
        }
    }

    /// - Parameter isNameUsable: the EHLO name leads to the address, or will after this plan.
    private func reverse(_ source: SendingSources.Source, isNameUsable: Bool) -> Entry {
        let address = source.address
        return self.checking(Entry(.ptr, address.reverseName, "PTR")) {
            entry throws(Zone.Failure) in
            entry.current = try self.zone.names(of: address)
            let found = entry.current.first { $0 == source.helo } ?? entry.current.first
            let finding =
                found.map { "\(address) has the reverse name \($0)" }
                ?? "\(address) has no reverse name"
            if found == source.helo, isNameUsable {
                entry.current = [source.helo]
                return entry.keep(finding)
            }
            // Behind NAT, the relay may share its address with another mail server.
            if let name = try self.zone.confirmedName(of: address), name != source.helo,
                !Self.isGenerated(name, from: address)
            {
                entry.current = [name]
                let adoption =
                    "on \(source.node), run posthouse setup \(self.mail.domain) --hostname "
                    + shellWord(name)
                // A name outside the operator's domains is usually the hosting company's default.
                let owners = [self.mail.domain, source.helo].map {
                    PublicSuffixes.organization(of: $0) ?? $0
                }
                let isOperators = owners.contains { name == $0 || name.hasSuffix(".\($0)") }
                if isNameUsable, !source.isAssumed, !isOperators {
                    return entry.publish(
                        source.helo, "\(address) has the reverse name \(name), not the EHLO name",
                        .warning,
                        advice: "if another mail server sends as \(name), keep that name, and "
                            + adoption)
                }
                let other =
                    isNameUsable
                    ? "have your hosting company change the reverse name to \(source.helo)"
                    : "correct the host name, and then run posthouse dns"
                return entry.ask(
                    "\(address) has the reverse name \(name), which another sender may need",
                    .warning,
                    advice: "if one does, \(adoption). Otherwise, \(other)")
            }
            guard isNameUsable else {
                return entry.ask(
                    "\(finding), and its EHLO name does not resolve to that address",
                    advice: "correct the host name first, and then run posthouse dns")
            }
            guard found != nil else { return entry.publish(source.helo, finding) }
            guard source.isAssumed else {
                return entry.publish(source.helo, "\(finding), not the EHLO name")
            }
            return entry.ask(
                "\(finding), not the EHLO name, but the address may be another machine's",
                advice: self.sources.question(for: source.node, self.mail.domain))
        }
    }

    /// Whether a hosting company has made the name from the address, as in 203-0-113-25.host.net.
    private static func isGenerated(_ name: String, from address: IPAddress) -> Bool {
        let numbers = name.split { !$0.isNumber }.compactMap { Int($0) }
        let octets = address.description.split(separator: ".").compactMap { Int($0) }
        return address.isV4 && octets.allSatisfy { numbers.contains($0) }
    }

    /// Where the domain's mail arrives, bounces included.
    var incoming: [Entry] {
        let domain = self.mail.domain
        let blank = Entry(.mx, domain, "MX")
        do {
            let copies = try self.copiesOfWildcard(at: domain)
            if !copies.isEmpty { return copies }
            var entry = blank
            entry.current = try self.zone.exchangerRecords(domain)
            let hosts = try self.zone.exchangers(domain).joined(separator: ", ")
            if !hosts.isEmpty { return [entry.keep("mail for \(domain) goes to \(hosts)")] }
            let fault = entry.current.isEmpty ? "no MX record" : "a null MX record"
            return [
                entry.ask(
                    "\(domain) has \(fault), so replies and bounces may not arrive", .warning,
                    advice: (entry.current.isEmpty ? "" : "delete that record, and ")
                        + "publish the MX record of the server that has your mailboxes, such as "
                        + "\(domain). MX 10 mx.\(domain).")
            ]
        } catch {
            return [blank.unknown(error)]
        }
    }

    /// The first record at or below a name ends a wildcard's effect on that name. The plan
    /// therefore repeats the wildcard's MX and address records there.
    private func copiesOfWildcard(at name: String) throws(Zone.Failure) -> [Entry] {
        var values: [(type: String, value: String)] = []
        if try self.zone.isWildcard(name, Zone.Question.exchangers) {
            values += try self.zone.exchangerRecords(name).map { ("MX", $0) }
        }
        if try self.zone.isWildcard(name, Zone.Question.addresses) {
            values += try self.zone.addresses(name).map { ($0.isV4 ? "A" : "AAAA", "\($0)") }
        }
        return values.map { Self.copy(of: $0.value, Entry(.mx, name, $0.type)) }
    }

    private static func copy(of value: String, _ blank: Entry) -> Entry {
        let finding =
            "\(blank.name) has this record from a wildcard, which the other new records hide"
        return blank.publish(value, finding, .warning)
    }

    /// The SPF entries of a name that gets new records. Unless the plan proposes an SPF record of
    /// its own, it repeats the one that a wildcard gives the name.
    ///
    /// - Parameter isUsed: receivers read the name's SPF record for this mail.
    func spfEntries(at name: String, isUsed: Bool) -> [Entry] {
        let judged = isUsed ? [self.spf(at: name)] : []
        guard judged.allSatisfy({ $0.action == .keep || $0.action == .ask }) else { return judged }
        let blank = Entry(.spf, name, "TXT")
        do {
            guard try self.zone.isWildcard(name, Zone.Question.texts) else { return judged }
            let records = SPFRecord.all(in: try self.zone.texts(name))
            if records.isEmpty { return judged }
            let copies = records.map { Self.copy(of: $0.text, blank) }
            return judged.filter { $0.action == .ask } + copies
        } catch {
            return judged.filter { $0.action == .ask } + [blank.unknown(error)]
        }
    }

    /// The MX records that bring bounces back to the cluster.
    func returnHosts(_ domain: String) -> [Entry] {
        var entry = Entry(.mx, domain, "MX")
        let path = self.mail.bouncePath
        do {
            let isOwn = try !self.zone.isWildcard(domain, Zone.Question.exchangers)
            let hosts = isOwn ? try self.zone.exchangers(domain) : []
            if !hosts.isEmpty {
                entry.current = try self.zone.exchangerRecords(domain)
                let finding = "bounces for \(domain) go to \(hosts.joined(separator: ", "))"
                var addresses: [IPAddress] = []
                for host in hosts { addresses += try self.zone.addresses(host) }
                // A host that is no node may be a load balancer.
                if !addresses.isEmpty {
                    let isNode = !self.sources.own.isDisjoint(with: addresses)
                    guard let fault = isNode ? path?.faultAtNode : path?.faultAtBalancer else {
                        return [entry.keep(finding)]
                    }
                    let text = "\(finding), but \(fault.text)"
                    return [entry.keep(text, fault.level, advice: fault.advice)]
                }
                let advice = "point the record at a node, and then run posthouse dns"
                return [entry.ask("\(finding), which has no address", advice: advice)]
            }
            if isOwn, try self.zone.exchangerRecords(domain) == [Zone.nullMX] {
                entry.current = [Zone.nullMX]
                let finding = "the return domain \(domain) has a null MX record, and gets no mail"
                return [entry.ask(finding, advice: "delete it, and then run posthouse dns")]
            }
            let finding = "the return domain \(domain) has no MX record, so receivers may refuse it"
            if let target = try self.zone.alias(of: domain) {
                let advice = "run posthouse config set feedback.domain ph-return.\(domain)"
                return [entry.ask("\(finding); it is an alias of \(target)", advice: advice)]
            }
            let fault = path?.faultAtNode
            let full = finding + (fault.map { "; \($0.text)" } ?? "")
            if let fault, path?.needsBalancer == true {
                return [entry.ask(full, advice: fault.advice)]
            }
            var nodes: Set<String> = []
            let names = self.sources.all.filter { self.forward($0).action != .ask }
                .filter { nodes.insert($0.node).inserted }.map(\.helo)
            guard !names.isEmpty else {
                let advice = "correct the nodes' host names first, and then run posthouse dns"
                return [entry.ask(finding, advice: advice)]
            }
            return Set(names).sorted().map {
                entry.publish("10 \($0)", full, advice: fault?.advice)
            }
        } catch {
            return [entry.unknown(error)]
        }
    }
}

extension Zone {
    /// How another machine uses a name; nil if the name is free or only the nodes use it.
    ///
    /// - Parameters:
    ///   - domain: the domain whose MX records may name the host.
    ///   - own: the addresses of the nodes.
    package func use(of name: String, in domain: String, besides own: Set<IPAddress>)
        throws(Failure) -> String?
    {
        let named = try self.addresses(name)
        // A private address is the internal view of a zone, which receivers do not see.
        let others = named.filter { !own.contains($0) && !$0.isPrivate }
        let place = (others.isEmpty ? named : others).map(\.description).joined(separator: ", ")
        if try self.exchangers(domain).contains(name),
            !others.isEmpty || !named.isEmpty && own.isDisjoint(with: named)
        {
            return "\(name) is the mail server of \(domain), at \(place)"
        }
        if let target = try self.alias(of: name) { return "\(name) is an alias of \(target)" }
        if own.isDisjoint(with: named) ? named.isEmpty : others.isEmpty { return nil }
        return try self.isWildcard(name, Question.addresses)
            ? nil : "\(name) is the name of another machine, at \(place)"
    }
}
