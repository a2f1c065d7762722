namespace KvStore.Storage;

/// <summary>A narrower format than a double for the numbers in arrays, as in <c>JSON.SET … FPHA</c>.</summary>
public enum FloatPrecision
{
    /// <summary>Integers stay integers, and the other numbers are doubles.</summary>
    None,

    /// <summary>The brain floating-point format, of 16 bits.</summary>
    BF16,

    /// <summary>IEEE 754's format of 16 bits.</summary>
    FP16,

    /// <summary>IEEE 754's format of 32 bits.</summary>
    FP32,

    /// <summary>IEEE 754's format of 64 bits.</summary>
    FP64,
}
