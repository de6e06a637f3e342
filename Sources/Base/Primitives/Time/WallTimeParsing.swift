// WallTimeParsing.swift - reads a time in the form of RFC 3339 §5.6.

extension WallTime {
    /// From `2026-03-02T17:04:05.678Z`, also with an offset; nil if it is no such time.
    package init?(rfc3339 text: String) {
        let bytes = Array(text.utf8)
        guard let fields = numbers(in: bytes.prefix(19), like: "0000-00-00T00:00:00") else {
            return nil
        }
        let (hour, minute, second) = (fields[3], fields[4], fields[5])
        guard let days = days(year: fields[0], month: fields[1], day: fields[2]), hour < 24,
            minute < 60, second < 61
        else { return nil }
        var rest = bytes.dropFirst(19)
        var fraction: Int64 = 0
        if rest.first == UInt8(ascii: ".") {
            let digits = rest.dropFirst().prefix { (0x30...0x39).contains($0) }
            guard !digits.isEmpty else { return nil }
            for digit in (digits + [0x30, 0x30]).prefix(3) {
                fraction = fraction * 10 + Int64(digit - 0x30)
            }
            rest = rest.dropFirst(1 + digits.count)
        }
        guard let offset = minutes(ofOffset: rest) else { return nil }
        let seconds = ((days * 24 + hour) * 60 + minute - offset) * 60 + second
        self.init(milliseconds: seconds * 1000 + fraction)
    }
}

/// `Z`, `+01:00` or `-05:30`.
private func minutes(ofOffset bytes: ArraySlice<UInt8>) -> Int64? {
    if bytes.elementsEqual("Z".utf8) { return 0 }
    let isWest = bytes.first == UInt8(ascii: "-")
    guard isWest || bytes.first == UInt8(ascii: "+"),
        let fields = numbers(in: bytes.dropFirst(), like: "00:00"), fields[0] < 24, fields[1] < 60
    else { return nil }
    return (fields[0] * 60 + fields[1]) * (isWest ? -1 : 1)
}

/// The numbers of a text that has a digit for each 0 of `pattern`, and its other characters.
private func numbers(in bytes: ArraySlice<UInt8>, like pattern: String) -> [Int64]? {
    guard bytes.count == pattern.utf8.count else { return nil }
    var numbers: [Int64] = [0]
    for (byte, wanted) in zip(bytes, pattern.utf8) {
        if wanted == 0x30 {
            guard (0x30...0x39).contains(byte) else { return nil }
            numbers[numbers.count - 1] = numbers[numbers.count - 1] * 10 + Int64(byte - 0x30)
        } else {
            guard byte == wanted else { return nil }
            numbers.append(0)
        }
    }
    return numbers
}

/// Days since 1970; nil if the calendar has no such date.
private func days(year: Int64, month: Int64, day: Int64) -> Int64? {
    // Days are counted from 0000-03-01, so that the leap day ends each 400-year era.
    let shiftedYear = month <= 2 ? year - 1 : year
    let era = shiftedYear / 400
    let yearOfEra = shiftedYear - era * 400
    let dayOfYear = (153 * ((month + 9) % 12) + 2) / 5 + day - 1
    let dayOfEra = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear
    let days = era * 146_097 + dayOfEra - 719_468
    let date = Civil(milliseconds: days * 86_400_000)
    return date.year == year && date.month == month && date.day == day ? days : nil
}
