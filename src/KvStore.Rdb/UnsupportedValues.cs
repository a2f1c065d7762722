namespace KvStore.Rdb;

/// <summary>Consumes the values of types that this store lacks, so that the keys after them can be read.</summary>
internal static class UnsupportedValues
{
    /// <summary>Consumes a value, and returns the name of its type.</summary>
    /// <param name="type">The <see cref="RdbType"/>, which has already been read.</param>
    /// <exception cref="RdbException">The type is unknown, so the end of the value cannot be found.</exception>
    public static string Skip(byte type, RdbReader input)
    {
        switch (type)
        {
            case RdbType.Array:
                SkipArray(input);
                return "array";
            case RdbType.Bitmap:
                input.ReadLength(); // The length that the bitmap has as a string.
                input.ReadString();
                return "compressed bitmap";
            case RdbType.SetListPackWithExpiry or RdbType.SetWithExpiry:
                SkipSetWithExpiry(input, isListPack: type == RdbType.SetListPackWithExpiry);
                return "set whose members expire";
            case RdbType.ValkeyPathHash:
                SkipPathHash(input);
                return "path hash";
            default:
                throw new RdbException($"Unknown RDB type {type}");
        }
    }

    private static void SkipArray(RdbReader input)
    {
        var count = input.ReadLength();
        var hasInsertIndex = input.ReadLength() > 0;
        if (hasInsertIndex)
        {
            input.ReadLength();
        }

        for (; count > 0; count--)
        {
            input.ReadLength(); // The element's index.
            var isNumber = input.ReadLength() is 1 or 2;
            if (isNumber)
            {
                input.Read(sizeof(long));
            }
            else
            {
                input.ReadString();
            }
        }
    }

    private static void SkipSetWithExpiry(RdbReader input, bool isListPack)
    {
        input.Read(sizeof(long)); // The earliest expiry.
        if (isListPack)
        {
            input.ReadString();
            return;
        }

        for (var count = input.ReadLength(); count > 0; count--)
        {
            input.ReadLength(); // The member's expiry.
            input.ReadString();
        }
    }

    private static void SkipPathHash(RdbReader input)
    {
        for (var paths = input.ReadLength(); paths > 0; paths--)
        {
            input.ReadString();
            for (var fields = input.ReadLength(); fields > 0; fields--)
            {
                input.ReadString();
                input.ReadString();
            }
        }
    }
}
