// ContainerTests.swift - keys, the keyed hash, the index and the sorted map, against plain models.

import Primitives
import Testing

@testable import Tables

@Suite("Containers of tables") struct ContainerTests {
    @Test func `SipHash gives what OpenSSL gives`() {
        let secret = HashSecret(0x0706_0504_0302_0100, 0x0F0E_0D0C_0B0A_0908)
        let expected: [(UInt8, UInt64, UInt64)] = [
            (0, 0xA381_7F04_BA25_A8E6, 0x6DF6_7214_C755_0293),
            (15, 0x5493_E999_33B0_A811, 0x7E08_EC0F_97CF_C3D9),
            (16, 0x6EE2_A4CA_67B0_54BB, 0xFD33_15BF_8523_0577),
        ]
        for (count, first, second) in expected {
            let hash = SipHash(Array(0..<count), secret)
            #expect(hash.first.byteSwapped == first && hash.second.byteSwapped == second)
        }
    }

    @Test func `keys sort as their parts do, and only whole parts are prefixes`() throws {
        let texts = [
            "", "\0", "\0\0", "\u{1}", "\u{2}", "a", "a\0", "a\u{1}b", "abcdefghi", "abcdefghj",
        ]
        let pairs = texts.flatMap { a in texts.map { (a, $0) } }
        let keys = pairs.map { RowKey($0.0, $0.1) }
        #expect(zip(keys, keys.dropFirst()).allSatisfy { $0 < $1 && !($1 < $0) })
        for (pair, key) in zip(pairs, keys) {
            #expect(texts.filter { key.hasPrefix(RowKey($0)) } == [pair.0])
            var reader = KeyReader(key + RowKey(number: 258))
            #expect(try (reader.text(), reader.text()) == pair)
            #expect(try reader.number() == 258)
        }
        #expect(RowKey(number: 255) < RowKey(number: 256))
    }

    @Test func `the index agrees with a dictionary while it grows and shrinks`() {
        var (index, model) = (HashIndex(Large.table, .known, shardBits: 1), [Int: RowInfo]())
        var dice = Generator(seed: 1)
        for step in 0..<12_000 {
            let number = dice.below(600)
            let key = RowKey(number: UInt64(number))
            #expect(index[key] == model[number])
            if dice.chance(permille: step / 3000 % 2 == 0 ? 900 : 50) {
                let info = RowInfo(
                    version: RowVersion(raw: step % 5 == 0 ? 0 : dice.next() >> 10),
                    expiry: step % 2 == 0 ? nil : QueueTime(milliseconds: UInt64(step)),
                    isEvictable: step % 3 == 0, summary: [dice.next()], part: UInt8(step % 256))
                let isNew = index.put(key, info)
                #expect(isNew == (model.updateValue(info, forKey: number) == nil))
            } else if model.removeValue(forKey: number) != nil {
                index.remove(key)
            }
        }
        #expect(index.byteCount < 4 * 40 * (model.count + 16))
    }

    @Test func `a row without summary and expiry takes at most 32 bytes at every size`() {
        let table = Table(
            id: 1, name: "", level: 4, rowsMax: .max, kind: .large(), backup: .omitted)
        var index = HashIndex(table, .known, shardBits: 1)
        let info = RowInfo(version: RowVersion(raw: 1), isEvictable: false, summary: [], part: 0)
        for count in 1...6000 {
            index.put(RowKey(number: UInt64(count)), info)
            if count > 1000 { #expect(index.byteCount <= 32 * count) }
        }
    }

    @Test func `the map agrees with a dictionary, and a copy stays as it was`() {
        var (map, model) = (SortedMap<Int>(), [RowKey: Int]())
        var dice = Generator(seed: 2)
        for round in 0..<40 {
            let (copy, before) = (map, model)
            for step in 0..<[1, 300][round % 2] {
                let key = RowKey("\(dice.below(3))") + RowKey(number: UInt64(dice.below(300)))
                #expect(map[key] == model[key])
                model[key] = dice.chance(permille: round / 10 % 2 == 0 ? 900 : 50) ? step % 2 : nil
                if let value = model[key] { map.put(key, value) } else { map.remove(key) }
            }
            let changed = Set(model.keys).union(before.keys).filter { model[$0] != before[$0] }
            #expect(map.keys(differingFrom: copy, by: !=) == changed.sorted())
            let after = RowKey("\(dice.below(3))") + RowKey(number: UInt64(dice.below(300)))
            let expected = model.keys.filter { $0.hasPrefix(RowKey("1")) && $0 > after }.sorted()
            let found = map.entries(prefix: RowKey("1"), after: after, limit: 150).map(\.key)
            #expect(found == Array(expected.prefix(150)) && map.count == model.count)
        }
    }
}
