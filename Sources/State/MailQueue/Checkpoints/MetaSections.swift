// MetaSections.swift - the optional parts of the replicated state, at the end of the meta blob.
//
// A checkpoint's meta blob has all state that is not stored in rows. A feature adds its state to
// the blob as a tagged section, so the blob needs no new version for each feature. Empty sections
// are omitted. For example, `droppedReports` appears only after a held report has been dropped.
//
// A reader refuses an unknown tag, because skipping the section would lose replicated state.
//
// Format    varint count; for each section that is not empty, ascending: u8 tag, blob.

import Charges
package import Primitives
import QueueModel
import Tables

/// Raw values are stored in the meta blob.
enum MetaSection: UInt8, CaseIterable {
    case providers = 1
    case throttle = 2
    case sources = 3
    case rules = 4
    case webhooks = 5
    case idempotency = 7
    case suppressions = 8
    case tables = 13
    case statistics = 14
    case droppedReports = 15
    case outliers = 20
    case keptLeases = 21
    case firstCopies = 22
    case unconfirmed = 243

    /// Only builds between 0.2.0 and the tables wrote it, for the users' counts.
    fileprivate static let retiredTag: UInt8 = 12

    /// Whether it holds a part of `LegacyState`.
    fileprivate var isLegacy: Bool {
        switch self {
        case .rules, .webhooks, .idempotency, .suppressions: true
        case .unconfirmed, .keptLeases, .firstCopies: false
        case .providers, .throttle, .sources, .tables, .statistics, .droppedReports, .outliers:
            false
        }
    }
}

extension CodecError {
    /// A checkpoint has the level of the tables, but keeps their state as the level before did.
    /// That state would be ignored. A node cannot move it at its start either: each node has
    /// another checkpoint, and the old commands after it no longer apply.
    package static let draftOfTables = CodecError.unknown("unreleased draft of feature level 4")
}

extension MailQueue {
    /// Writes nothing if the section is empty.
    private func encode(_ section: MetaSection, into writer: inout ByteWriter) {
        switch section {
        case .providers: self.core.destinations.encodeProviders(into: &writer)
        case .outliers: self.outliers.encode(into: &writer)
        case .keptLeases: self.roster.encodeKeptLeases(into: &writer)
        case .firstCopies: self.firstCopies.encode(into: &writer)
        case .unconfirmed: self.encodeUnconfirmed(into: &writer)
        case .throttle: self.throttle.encode(into: &writer)
        case .sources: self.roster.encodeSources(into: &writer)
        case .rules: self.records.legacy.rules.encode(into: &writer)
        case .idempotency: self.records.legacy.idempotency.encode(into: &writer)
        case .suppressions:
            if !self.records.legacy.suppressions.isUnused {
                self.records.legacy.suppressions.encode(into: &writer)
            }
        case .webhooks: self.records.legacy.webhooks.encode(into: &writer)
        case .tables: self.records.tables.encodeSums(into: &writer)
        case .droppedReports: self.core.heldReports.encode(into: &writer)
        case .statistics: self.statistics.encode(into: &writer)
        }
    }

    private mutating func restore(
        _ section: MetaSection, from reader: inout ByteReader
    ) throws(CodecError) {
        switch section {
        case .providers: try self.core.destinations.restoreProviders(from: &reader)
        case .outliers: try self.outliers.restore(from: &reader, nodes: self.roster.nodes.count)
        case .keptLeases: try self.roster.restoreKeptLeases(from: &reader)
        case .firstCopies: try self.firstCopies.restore(from: &reader)
        case .unconfirmed: try self.restoreUnconfirmed(from: &reader)
        case .throttle: try self.throttle.restore(from: &reader)
        case .sources: try self.roster.restoreSources(from: &reader)
        case .rules: try self.records.legacy.rules.restore(from: &reader)
        case .idempotency: try self.records.legacy.idempotency.restore(from: &reader)
        case .suppressions: self.records.legacy.suppressions = try LegacySuppressions(from: &reader)
        case .webhooks: try self.records.legacy.webhooks.restore(from: &reader)
        case .tables: try self.records.tables.restoreSums(from: &reader)
        case .droppedReports: try self.core.heldReports.restore(from: &reader)
        case .statistics: self.statistics = try Statistics(from: &reader)
        }
    }

    /// Returns nil if all sections are empty.
    func encodeSections() -> [UInt8]? {
        var (all, count) = (ByteWriter(), UInt8(0))
        for section in MetaSection.allCases {
            var writer = ByteWriter()
            self.encode(section, into: &writer)
            guard writer.count > 0 else { continue }
            all.u8(section.rawValue)
            all.blob(writer.bytes)
            count += 1
        }
        return count == 0 ? nil : [count] + all.bytes
    }

    mutating func restoreSections(from reader: inout ByteReader) throws(CodecError) {
        for _ in 0..<(try reader.count(atMost: MetaSection.allCases.count)) {
            let tag = try reader.u8()
            guard let section = MetaSection(rawValue: tag) else {
                throw tag == MetaSection.retiredTag ? .draftOfTables : .unknown("section of meta")
            }
            guard !(section.isLegacy && self.records.usesTables) else { throw .draftOfTables }
            var part = ByteReader(try reader.blob(atMost: reader.remaining))
            try self.restore(section, from: &part)
            try part.finish()
        }
    }
}
