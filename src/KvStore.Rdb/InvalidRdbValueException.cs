namespace KvStore.Rdb;

/// <summary>
/// A value is encoded correctly, but breaks a rule of its data type. The value has been consumed, so the reader can
/// continue with the next key. The message is the one that Redis gives to <c>RESTORE</c>.
/// </summary>
internal sealed class InvalidRdbValueException(string reason) : RdbException
{
    /// <summary>The <see cref="Reason"/> for a collection without elements, which old servers could write.</summary>
    public const string Empty = "the collection is empty";

    /// <summary>What is wrong with the value, as a lower-case clause.</summary>
    public string Reason => reason;

    public static void ThrowIfBroken(bool isBroken, string reason)
    {
        if (isBroken)
        {
            throw new InvalidRdbValueException(reason);
        }
    }
}
