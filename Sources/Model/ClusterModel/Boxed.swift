/// Stores a large value on the heap, so that the struct that contains it is cheap to copy.
///
/// The whole value is copied when it is modified, and when it is read outside the module that declares the property.
@propertyWrapper @usableFromInline
package struct Boxed<Value: Sendable>: Sendable {
    @usableFromInline
    final class Box: Sendable {
        @usableFromInline let value: Value

        @inlinable
        init(_ value: Value) { self.value = value }
    }

    @usableFromInline var box: Box

    @inlinable
    package init(wrappedValue: Value) { box = Box(wrappedValue) }

    /// The value.
    @inlinable package var wrappedValue: Value {
        get { box.value }
        set { box = Box(newValue) }
    }
}
