// TranscriptStore.swift - stores this node's transcripts of SMTP conversations.
//
// A provider that defers a newsletter can cause a million transcripts in an hour. Those must
// neither fill the disk nor push out the one failed invoice of another sender. So transcripts get
// an eighth of `history.size`, and at most 128 MiB.
//
// Transcripts are appended to files of up to about 1 MiB. The store tracks how many bytes each
// owner, such as an account, has in each file. When the store is full, it rewrites the oldest files
// without the largest owners' transcripts. In the example, the newsletter loses its oldest
// transcripts, and the invoice's transcript stays.
//
// Only removals are synced, so a power failure may cost transcripts, but never mail. When small
// files are merged, a record only moves to an older file. An erasure that visits the files from new
// to old therefore misses no record.
//
// See EventStore+Transcripts.swift and Docs/Internals/History.md#transcripts.

import Primitives
import SMTP
import Storage

final class TranscriptStore {
    /// The capacity has this many parts. A file holds at most one, and a full store frees one.
    private static let capacityParts: Int = 16
    /// The numbers of transcripts advance by this much for each millisecond of the clock.
    private static let numbersPerMillisecond: UInt64 = 1000

    enum Limit {
        /// Transcripts get at most this part of `history.size`, and at most `bytes`.
        static let divisor = 8
        /// The size is capped because a start and an erasure read all files.
        static let bytes = 128 << 20
        static let fileBytes = 1 << 20
        /// A file ends with the record that reaches `fileBytes`, so a larger file is damaged.
        static let readBytes = 16 << 20
    }

    private let folder: SegmentFolder
    /// The oldest file comes first.
    private(set) var files: [TranscriptFile] = []
    private(set) var lastNumber: UInt64 = 0
    var capacity = Limit.bytes

    init(_ folder: SegmentFolder) { self.folder = folder }

    var bytes: Int { self.files.reduce(0) { $0 + $1.bytes } }
    private var fileBytes: Int { min(Limit.fileBytes, self.capacity / Self.capacityParts) }
    private func path(_ name: String) -> String { "\(self.folder.path)/\(name)" }

    /// A file that fails is removed, since an erasure could not clean it.
    ///
    /// - Parameter names: all files of the folder, sorted.
    func load(_ names: [String], noting note: (FileFault) -> Void) throws(FileFault) {
        self.files = []
        self.lastNumber = 0
        for name in names where name.hasSuffix(TranscriptFile.suffix) {
            do {
                try self.load(file: name)
            } catch {
                note(error)
                self.files.removeAll { $0.name == name }
                try self.folder.remove(self.path(name))
            }
        }
    }

    private func load(file name: String) throws(FileFault) {
        let content = try self.content(of: name)
        let (records, isWhole) = TranscriptRecord.all(in: content)
        // A crash in the midst of a merge leaves records in two files.
        let new = records.filter { $0.head.number > self.lastNumber }
        self.lastNumber = new.last?.head.number ?? self.lastNumber
        self.files.append(TranscriptFile(name: name))
        self.files[self.files.count - 1].add(new, bytes: content.count)
        if !isWhole || new.isEmpty || new.count < records.count {
            try self.replace(self.files.count - 1, by: new)
        }
    }

    func add(_ transcripts: [Transcript], at now: WallTime) throws(FileFault) {
        // Numbers follow the clock, so that a cursor outlasts a restart with an empty store.
        self.lastNumber = max(
            self.lastNumber, UInt64(clamping: now.milliseconds) * Self.numbersPerMillisecond)
        var rest = transcripts[...]
        while !rest.isEmpty {
            if (self.files.last?.bytes ?? .max) > self.fileBytes {
                let name = hex(self.lastNumber + 1) + TranscriptFile.suffix
                self.files.append(TranscriptFile(name: name))
            }
            var room = self.fileBytes - self.files[self.files.count - 1].bytes
            var records: [TranscriptRecord] = []
            while room >= 0, var transcript = rest.popFirst() {
                self.lastNumber += 1
                transcript.number = self.lastNumber
                let record = TranscriptRecord(head: transcript, bytes: transcript.bytes)
                room -= record.size
                records.append(record)
            }
            try self.append(records, to: self.files.count - 1)
        }
    }

    func records(in name: String) throws(FileFault) -> [TranscriptRecord] {
        TranscriptRecord.all(in: try self.content(of: name)).records
    }

    /// Removes the records that match, and all damaged ones, from one file.
    func remove(from name: String, where isRemoved: (TranscriptRecord) -> Bool) throws(FileFault) {
        guard let place = self.files.firstIndex(where: { $0.name == name }) else { return }
        let (records, isWhole) = TranscriptRecord.all(in: try self.content(of: name))
        let kept = records.filter { !isRemoved($0) }
        if !isWhole || kept.isEmpty || kept.count < records.count {
            try self.replace(place, by: kept)
        }
    }

    /// If the store exceeds its capacity, this frees a sixteenth more than is needed.
    func keepCapacity() throws(FileFault) {
        guard self.bytes > self.capacity else { return }
        var ledger = OwnerLedger()
        for file in self.files {
            for (owner, bytes) in file.owners { ledger.add(bytes, to: owner) }
        }
        var owed = ledger.excess(over: self.capacity - self.capacity / Self.capacityParts)
        for file in self.files where file.owners.keys.contains(where: { owed[$0] != nil }) {
            try self.remove(from: file.name) { record in
                guard let left = owed[record.head.owner] else { return false }
                owed[record.head.owner] = left > record.size ? left - record.size : nil
                return true
            }
        }
    }

    /// A file that cannot be read because of damage counts as empty.
    private func content(of name: String) throws(FileFault) -> [UInt8] {
        do {
            return try self.folder.files.contents(self.path(name), limit: Limit.readBytes) ?? []
        } catch {
            guard EventStore.isDamage(error) || error.isTooLarge else { throw error }
            return []
        }
    }

    private func append(_ records: [TranscriptRecord], to place: Int) throws(FileFault) {
        let file = try self.folder.files.open(self.path(self.files[place].name), .createIfMissing)
        defer { self.folder.files.close(file) }
        let bytes = TranscriptRecord.encode(records)
        try bytes.withBytes { all throws(FileFault) in
            try self.folder.files.writeAll(file, all, at: self.files[place].bytes)
        }
        self.files[place].add(records, bytes: bytes.count)
    }

    /// A small remainder joins the file before it. On a full disk, the remainder is given up.
    private func replace(_ place: Int, by records: [TranscriptRecord]) throws(FileFault) {
        let name = self.files[place].name
        let bytes = TranscriptRecord.encode(records)
        do throws(FileFault) {
            if place > 0, self.files[place - 1].bytes + bytes.count <= self.fileBytes {
                if !records.isEmpty { try self.append(records, to: place - 1) }
            } else if !records.isEmpty {
                try self.folder.files.replace(self.folder.path, name, with: bytes)
                self.files[place] = TranscriptFile(name: name)
                self.files[place].add(records, bytes: bytes.count)
                return
            }
        } catch {
            try self.folder.remove(self.path(name) + ".new")
            guard error.isFull else { throw error }
        }
        try self.folder.remove(self.path(name))
        self.files.remove(at: place)
    }
}
