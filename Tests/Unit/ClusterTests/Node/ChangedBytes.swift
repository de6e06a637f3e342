// ChangedBytes.swift - a disk that does not give back what was written.

import Foundation

/// Changes `bytes` where they first stand in each segment of these folders, if these are there.
///
/// - Returns: in how many files they stood.
func changeBytes(_ bytes: [UInt8], in folders: [String]) throws -> Int {
    var count = 0
    while true {
        do {
            for folder in folders { try changeBytes(bytes, in: folder, &count) }
            return count
        } catch CocoaError.fileReadNoSuchFile, CocoaError.fileNoSuchFile {
            // The storage has removed a segment meanwhile: what was in it is in another one.
            continue
        }
    }
}

private func changeBytes(_ bytes: [UInt8], in folder: String, _ count: inout Int) throws {
    guard FileManager.default.fileExists(atPath: folder) else { return }
    for name in try FileManager.default.contentsOfDirectory(atPath: folder)
    where name.hasSuffix(".seg") {
        let url = URL(fileURLWithPath: folder + "/" + name)
        guard let range = try Data(contentsOf: url).range(of: Data(bytes)) else { continue }
        let handle = try FileHandle(forUpdating: url)
        try handle.seek(toOffset: UInt64(range.lowerBound))
        try handle.write(contentsOf: Data(bytes.map { $0 ^ 0xFF }))
        try handle.close()
        count += 1
    }
}
