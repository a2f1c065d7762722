namespace KvStore.Rdb;

/// <summary>Skips data written by Redis modules. Its meaning is opaque, but each item is tagged with a type.</summary>
internal static class RdbModule
{
    // A module type's 64-bit ID is its name (nine characters of six bits each) followed by a 10-bit version.
    private const string NameAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    private const int NameLength = 9;
    private const int BitsPerCharacter = 6;

    private const ulong EndOpcode = 0;
    private const ulong SignedOpcode = 1;
    private const ulong UnsignedOpcode = 2;
    private const ulong FloatOpcode = 3;
    private const ulong DoubleOpcode = 4;
    private const ulong StringOpcode = 5;

    /// <summary>Consumes a module's value or auxiliary data.</summary>
    /// <returns>The name of the module type.</returns>
    public static string Skip(RdbReader input)
    {
        var typeId = input.ReadLength();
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
                    input.ReadString();
                    break;
                default:
                    throw new RdbException();
            }
        }

        return string.Concat(Enumerable.Range(1, NameLength)
            .Select(i => NameAlphabet[(int)(typeId >> (64 - (i * BitsPerCharacter))) & (NameAlphabet.Length - 1)]));
    }
}
