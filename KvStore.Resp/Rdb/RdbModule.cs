namespace KvStore.Resp.Rdb;

/// <summary>What modules have written. Only they understand it, but anybody can tell where it ends.</summary>
internal static class RdbModule
{
    private const string Letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    private const int LetterBits = 6;
    private const int VersionBits = 10;

    /// <summary>Reads it to its end.</summary>
    /// <returns>The name of the module's type.</returns>
    public static string Skip(RdbReader input)
    {
        var id = input.ReadLength();
        for (var part = input.ReadLength(); part != 0; part = input.ReadLength())
        {
            _ = part switch
            {
                1 or 2 => (long)input.ReadLength(),
                3 => input.ReadInteger(sizeof(float)),
                4 => input.ReadInteger(sizeof(double)),
                5 => input.ReadString().Length,
                _ => throw new RdbException(),
            };
        }

        return string.Concat(Enumerable.Range(1, (64 - VersionBits) / LetterBits)
            .Select(letter => Letters[(int)(id >> (64 - (letter * LetterBits))) & (Letters.Length - 1)]));
    }
}
