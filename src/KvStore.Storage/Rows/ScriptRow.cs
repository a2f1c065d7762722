namespace KvStore.Storage;

/// <summary>The names of the rows under <see cref="ElementRow.ScriptsId"/>.</summary>
public static class ScriptRow
{
    /// <summary>The length of the name of a script's source, which is its SHA-1 in lower-case hexadecimal.</summary>
    public const int Sha1HexLength = 40;

    /// <summary>Precedes the SHA-1 in the name of a second row, which only a script from <c>EVAL</c> has.</summary>
    public const byte EvictableTag = 0;
}
