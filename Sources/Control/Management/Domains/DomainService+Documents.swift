// DomainService+Documents.swift - a domain as its owner sees it. No private key is in it.

import API
import Cluster
import DKIM
import Networking
import Primitives
import QueueModel

extension DomainService {
    /// - Parameter answers: nil if the DNS was not asked.
    func document(_ row: SigningDomain, files: [KeyOfFile], _ answers: Answers? = nil)
        -> DomainDocument
    {
        var document = DomainDocument()
        document.domain = row.name
        document.isVerified = row.isVerified && !row.isDisabled
        document.isDeclared = row.provenance == .declared
        document.isDisabled = row.isDisabled
        document.records = row.keys.compactMap { key in
            guard let known = key.known(in: row.name) else { return nil }
            var record = DomainDocument.Record()
            (record.name, record.selector) = (known.name.recordName, key.selector)
            record.value = KeyRecord.value(known.kind, key.publicKey)
            (record.state, record.isVouched) = (
                self.state(of: key, in: row).rawValue, key.isVouched
            )
            (record.dns, record.problem) =
                answers.map { Self.verdict(on: known, $0) } ?? ("\(key.record)", nil)
            return record
        }
        if !row.account.isEmpty { Self.addAccountParts(of: row, to: &document) }
        self.addReturnRecord(of: row, to: &document)
        document.retired = row.retired.compactMap { key in
            guard let name = KeyName(domain: row.name, selector: key.selector) else { return nil }
            var retired = DomainDocument.Retired()
            (retired.name, retired.deleteAfter) = (name.recordName, key.deleteAfter.rfc3339)
            return retired
        }
        document.files = files.map { found in
            var file = DomainDocument.File()
            (file.selector, file.path) = (found.key.name.selector, found.path)
            file.isAdopted = found.origin == .adopted
            if !found.isInUse, !file.isAdopted { file.isRemoved = true }
            (file.dns, file.problem) =
                answers.map { Self.verdict(on: found.key, $0) } ?? ("unknown", nil)
            return file
        }
        return document
    }

    private static func addAccountParts(of row: SigningDomain, to document: inout DomainDocument) {
        (document.account, document.verifiedUntil) = (row.account, row.endOfGrace?.rfc3339)
        document.dmarc = row.dmarc == .fits ? "present" : "\(row.dmarc)"
        guard row.dmarc == .missing, !row.keys.isEmpty else { return }
        var record = DomainDocument.Record()
        (record.name, record.value) = (DMARCRecord.name(of: row.name), DMARCRecord.proposal)
        (record.purpose, record.state) = ("dmarc", DomainDocument.Record.State.pending.rawValue)
        (record.dns, record.problem) = ("missing", "there is no record")
        document.records.append(record)
    }

    private func state(of key: SigningDomain.Key, in row: SigningDomain)
        -> DomainDocument.Record.State
    {
        if self.node.seal.isLost(key, of: row) { return .lost }
        if key.isNext { return .next }
        return row.trusts(key) || (key.hasFitted && key.record == .missing) ? .active : .pending
    }

    private static func verdict(on key: KnownKey, _ answers: Answers) -> (String, String?) {
        switch answers[key.name.selector]?.map({ KeyRecord($0, for: key) }) {
        case nil: ("unknown", "the DNS has not answered in time")
        case .failure(let failure): ("unknown", failure.reason)
        case .success(.fits(isTesting: false)): ("fits", nil)
        case .success(.fits): ("fits", "the record is in test mode (t=y): mail counts as unsigned")
        case .success(.missing): ("missing", "there is no record")
        case .success(.differs(let why)): ("differs", why)
        }
    }
}
