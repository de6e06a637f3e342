// Orders.swift - gives the contents of dictionaries a fixed order.

extension Dictionary where Key == String {
    var byName: [Element] { self.sorted { $0.key < $1.key } }
}
