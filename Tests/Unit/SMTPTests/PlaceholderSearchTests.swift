import Primitives
import SMTP
import Testing

@Suite("The search for SES's unsubscribe mark")
struct PlaceholderSearchTests {
    @Test(arguments: [("amazonSESUnsubscribeUrl", true), ("amazonSES UnsubscribeUrl", false)])
    func `it is found wherever lines and pieces end`(word: String, isMark: Bool) {
        for offset in 100..<176 {
            let filler = String(repeating: "x", count: offset)
            let text = Array("\(filler){{\(word)}}\(filler)".utf8)
            for (form, end) in [(text, "=\r\n"), (Base64.encode(text), "\r\n")] {
                let lines: [UInt8] = stride(from: 0, to: form.count, by: 76).flatMap {
                    Array(form[$0...].prefix(76)) + Array(end.utf8)
                }
                for size in [3, 150, 1000] {
                    var search = PlaceholderSearch()
                    for start in stride(from: 0, to: lines.count, by: size) {
                        lines[start...].prefix(size).withUnsafeBytes { search.scan($0) }
                    }
                    #expect(search.isFound == isMark, "at \(offset), in pieces of \(size)")
                }
            }
        }
    }
}
