// WallTimeParsing.swift - reads a time in the form of RFC 3339 §5.6.
//
// `Date.ISO8601FormatStyle` is too tolerant for this: it reads 31 February as 3 March.

extension WallTime {
    /// From `2026-03-02T17:04:05.678Z`, also with an offset; nil if it is no such time.
    package init?(rfc3339 text: String) {
        let bytes = Array(text.utf8)
        guard let fields = numbers(in: bytes.prefix(19), like: "0000-00-00T00:00:00") else {
            return nil
        }
        let (hour, minute, second) = (fields[3], fields[4], fields[5])
        guard let midnight = Civil.midnight(year: fields[0], month: fields[1], day: fields[2]),
            hour < 24, minute < 60, second < 61
        else { return nil }
        var rest = bytes.dropFirst(19)
        var fraction: Int = 0
        if rest.first == UInt8(ascii: ".") {
            let digits = rest.dropFirst().prefix { (0x30...0x39).contains($0) }
            guard !digits.isEmpty else { return nil }
            for digit in (digits + [0x30, 0x30]).prefix(3) {
                fraction = fraction * 10 + Int(digit - 0x30)
            }
            rest = rest.dropFirst(1 + digits.count)
        }
        guard let offset = minutes(ofOffset: rest) else { return nil }
        let seconds = midnight + (hour * 60 + minute - offset) * 60 + second
        self.init(milliseconds: Int64(seconds * 1000 + fraction))
    }
}

/// `Z`, `+01:00` or `-05:30`.
private func minutes(ofOffset bytes: ArraySlice<UInt8>) -> Int? {
    if bytes.elementsEqual("Z".utf8) { return 0 }
    let isWest = bytes.first == UInt8(ascii: "-")
    guard isWest || bytes.first == UInt8(ascii: "+"),
        let fields = numbers(in: bytes.dropFirst(), like: "00:00"), fields[0] < 24, fields[1] < 60
    else { return nil }
    return (fields[0] * 60 + fields[1]) * (isWest ? -1 : 1)
}

/// The numbers of a text that has a digit for each 0 of `pattern`, and its other characters.
private func numbers(in bytes: ArraySlice<UInt8>, like pattern: String) -> [Int]? {
    guard bytes.count == pattern.utf8.count else { return nil }
    var numbers: [Int] = [0]
    for (byte, wanted) in zip(bytes, pattern.utf8) {
        if wanted == 0x30 {
            guard (0x30...0x39).contains(byte) else { return nil }
            numbers[numbers.count - 1] = numbers[numbers.count - 1] * 10 + Int(byte - 0x30)
        } else {
            guard byte == wanted else { return nil }
            numbers.append(0)
        }
    }
    return numbers
}
