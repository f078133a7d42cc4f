// Products and quotients of valid inputs can overflow, which would crash every agent that computes them. These
// conversions clamp to the type's range instead.

extension FixedWidthInteger {
    /// The number rounded toward zero and limited to this type's range; 0 for NaN.
    package init(saturating number: Double) {
        self = Self(exactly: number.rounded(.towardZero)) ?? (number.isNaN ? 0 : number < 0 ? .min : .max)
    }

    /// The sum, limited to this type's range.
    package func saturatingAdding(_ other: Self) -> Self {
        let (sum, overflows) = addingReportingOverflow(other)
        return overflows ? (other < 0 ? .min : .max) : sum
    }
}

extension Duration {
    /// Converts seconds to a duration, clamped to about three million years in either direction; zero for NaN.
    ///
    /// The limit is low enough that such durations can be added and multiplied without overflow.
    package static func seconds(saturating seconds: Double) -> Duration {
        seconds.isNaN ? .zero : .seconds(min(max(seconds, -1e14), 1e14))
    }
}
