namespace KvStore.Rdb;

/// <summary>The data of Redis modules. Only a module knows its meaning, but each item is tagged with a type.</summary>
internal static class RdbModule
{
    // A module type's 64-bit ID is its name (nine characters of six bits each) followed by a 10-bit version.
    private const string NameAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    private const string MetadataAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-";
    private const int NameLength = 9;
    private const int VersionBits = 10;
    private const int BitsPerCharacter = 6;

    private const ulong EndOpcode = 0;
    private const ulong SignedOpcode = 1;
    private const ulong UnsignedOpcode = 2;
    private const ulong FloatOpcode = 3;
    private const ulong DoubleOpcode = 4;
    private const ulong StringOpcode = 5;

    /// <summary>Consumes a module's value or auxiliary data.</summary>
    /// <returns>The name and the version of the module type, and the first string, if there is one.</returns>
    public static (string Name, int Version, ReadOnlyMemory<byte> Content) Read(RdbReader input)
    {
        var typeId = input.ReadLength();
        var version = (int)(typeId % (1 << VersionBits));
        return (DecodeName(typeId >> VersionBits, NameLength, NameAlphabet), version, ReadItems(input));
    }

    /// <summary>Writes a module's value that is one string.</summary>
    public static void Write(RdbWriter output, string name, int version, ReadOnlySpan<byte> content)
    {
        var nameBits = name.Aggregate(
            0UL, (bits, next) => (bits << BitsPerCharacter) + (uint)NameAlphabet.IndexOf(next));
        output.WriteLength((nameBits << VersionBits) + (uint)version);
        output.WriteLength(StringOpcode);
        output.WriteString(content);
        output.WriteLength(EndOpcode);
    }

    /// <summary>Consumes the metadata that modules have attached to a key, after its opcode.</summary>
    /// <returns>The name of each class of metadata, and whether a server without its module may drop it.</returns>
    public static List<(string Name, bool IsOptional)> SkipKeyMetadata(RdbReader input) =>
        [.. input.ReadElements(SkipMetadataClass)];

    // A class's 32-bit ID is its name (four characters), a 5-bit version and three flags.
    private static (string Name, bool IsOptional) SkipMetadataClass(RdbReader input)
    {
        var classId = (uint)input.ReadInteger(sizeof(int));
        ReadItems(input);
        return (DecodeName(classId >> 8, length: 4, MetadataAlphabet), IsOptional: (classId & 1) != 0);
    }

    private static string DecodeName(ulong bits, int length, string alphabet) => string.Concat(
        Enumerable.Range(1, length)
            .Select(i => alphabet[(int)(bits >> ((length - i) * BitsPerCharacter)) & (alphabet.Length - 1)]));

    // Returns the first string.
    private static ReadOnlyMemory<byte> ReadItems(RdbReader input)
    {
        ReadOnlyMemory<byte>? first = null;
        for (var opcode = input.ReadLength(); opcode != EndOpcode; opcode = input.ReadLength())
        {
            switch (opcode)
            {
                case SignedOpcode or UnsignedOpcode:
                    input.ReadLength();
                    break;
                case FloatOpcode:
                    input.Read(sizeof(float));
                    break;
                case DoubleOpcode:
                    input.Read(sizeof(double));
                    break;
                case StringOpcode:
                    var text = input.ReadString();
                    first ??= text;
                    break;
                default:
                    throw new RdbException();
            }
        }

        return first.GetValueOrDefault();
    }
}
