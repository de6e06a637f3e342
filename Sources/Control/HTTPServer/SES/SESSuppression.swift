// SESSuppression.swift - SES's suppressed destinations: the entries that stop all mail.

import API
import Logging
import MailQueue
import Operations
import Primitives
import SES
import SMTP

extension Call<OperatorService> {
    private var entries: AccountSuppressions {
        self.node.suppressions(of: self.ownAccount, by: self.caller.keyID)
    }

    func listSuppressed() async throws -> JSON {
        var filter = AccountSuppressions.Filter()
        let paging = try self.reading { members throws(SESError) in
            while let reason = try members.choice("Reason", of: "BOUNCE", "COMPLAINT") {
                filter.causes += SuppressionCause.allCases.filter { $0.reasonAtSES == reason }
            }
            filter.since = try members.time("StartDate")
            filter.until = try members.time("EndDate")
            return try Paging(&members, size: "PageSize")
        }
        (filter.scope, filter.after) = (.allMail, paging.after)
        let page = try await self.entries.page(filter, limit: paging.size)
        return Paging.page(
            "SuppressedDestinationSummaries", page.entries.map(JSON.init), next: page.next)
    }

    func putSuppressed() async throws -> JSON {
        let entry = try self.reading { members throws(SESError) in
            let address = try Self.checked(members.requiredText("EmailAddress"))
            guard let reason = try members.choice("Reason", of: "BOUNCE", "COMPLAINT") else {
                throw members.fault("Reason", "is missing")
            }
            return AccountSuppressions.Entry(
                address: address, cause: reason == "BOUNCE" ? .bounce : .complaint)
        }
        try await self.entries.add([entry], replaces: true)
        await self.audit("address suppressed", self.facts(entry.address))
        return [:]
    }

    func showSuppressed() async throws -> JSON {
        var filter = AccountSuppressions.Filter()
        (filter.scope, filter.address) = (.allMail, try self.addressInPath())
        guard let entry = try await self.entries.page(filter, limit: 1).entries.first else {
            throw self.notListed
        }
        return ["SuppressedDestination": JSON(entry)]
    }

    func deleteSuppressed() async throws -> JSON {
        let address = try self.addressInPath()
        guard try await self.entries.remove([address]) > 0 else { throw self.notListed }
        await self.audit("address no longer suppressed", self.facts(address))
        return [:]
    }

    private var notListed: SESError {
        SESError(.notFound, "\(self.nameInPath.shown) is not on the account's suppression list")
    }

    private func facts(_ address: String) -> Logger.Metadata {
        ["account": "\(self.ownAccount)", "address": "\(address)"]
    }

    private func addressInPath() throws -> String {
        try self.reading { _ throws(SESError) in try Self.checked(self.nameInPath) }
    }

    private static func checked(_ address: String) throws(SESError) -> String {
        guard address.utf8.contains(UInt8(ascii: "@")), Path.address(address) != nil else {
            throw .invalid("EmailAddress has \(address.shown), which is not an address")
        }
        return address
    }

    /// A change that is meant for one of SES's tenants must not reach all of the account's mail.
    @inline(never)  // Inlined into an async function, it crashes the optimizer of Swift 6.3.
    private func reading<Value>(_ read: (inout Members) throws(SESError) -> Value) throws -> Value {
        try Members.reading(self.members()) { members throws(SESError) in
            if let tenant = try members.text("TenantName"), tenant.lowercased() != self.ownAccount {
                throw SESError(.notFound, "TenantName can only be the name of the key's account")
            }
            return try read(&members)
        }
    }
}

extension SuppressionCause {
    /// SES has only these two.
    fileprivate var reasonAtSES: String {
        switch self {
        case .complaint, .unsubscribe: "COMPLAINT"
        case .bounce, .manual, .imported, .operatorEntry: "BOUNCE"
        }
    }
}

extension JSON {
    fileprivate init(_ entry: AccountSuppressions.Entry) {
        self = [
            "EmailAddress": .text(entry.address), "Reason": .text(entry.cause.reasonAtSES),
            "LastUpdateTime": .real(Double(entry.since?.milliseconds ?? 0) / 1000),
        ]
    }
}
