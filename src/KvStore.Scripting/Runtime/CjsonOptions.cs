namespace KvStore.Scripting;

/// <summary>The <c>cjson</c> settings of one script execution. The defaults are those of Lua CJSON.</summary>
internal sealed class CjsonOptions
{
    /// <summary>The default and the upper limit of both nesting depths.</summary>
    public const int MaxDepth = 1_000;

    /// <summary>The number of significant digits of an encoded number.</summary>
    public int NumberPrecision = 14;

    public int MaxEncodeDepth = MaxDepth;

    public int MaxDecodeDepth = MaxDepth;

    /// <summary>Whether a decoded array gets a metatable, with which it is always encoded as an array.</summary>
    public bool MarkDecodedArrays;

    /// <summary>Whether NaN and infinity are encoded instead of raising an error.</summary>
    public bool EncodeInvalidNumbers;

    /// <summary>Whether an excessively sparse array is encoded as an object instead of raising an error.</summary>
    public bool ConvertSparseArrays;

    /// <summary>
    /// An array is excessively sparse if its highest index exceeds its item count times this ratio. 0 means never.
    /// </summary>
    public int SparseRatio = 2;

    /// <summary>An array whose highest index is at most this is never excessively sparse.</summary>
    public int SparseSafeLength = 10;
}
