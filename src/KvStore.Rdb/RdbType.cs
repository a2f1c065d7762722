namespace KvStore.Rdb;

/// <summary>The type byte that precedes a value and identifies its encoding (<c>RDB_TYPE_*</c> in Redis).</summary>
internal static class RdbType
{
    public const byte String = 0;
    public const byte List = 1;
    public const byte Set = 2;
    public const byte SortedSet = 3;
    public const byte Hash = 4;
    public const byte SortedSetWithBinaryScores = 5;
    public const byte Module = 7;
    public const byte HashZipMap = 9;
    public const byte ListZipList = 10;
    public const byte SetIntSet = 11;
    public const byte SortedSetZipList = 12;
    public const byte HashZipList = 13;
    public const byte ListQuickList = 14;
    public const byte Stream = 15;
    public const byte HashListPack = 16;
    public const byte SortedSetListPack = 17;
    public const byte ListQuickList2 = 18;
    public const byte Stream2 = 19;
    public const byte SetListPack = 20;
    public const byte Stream3 = 21;
    public const byte ValkeyHashWithExpiry = 22;
    public const byte ValkeyPathHash = 23;
    public const byte HashWithExpiry = 24;
    public const byte HashListPackWithExpiry = 25;
    public const byte Stream4 = 26;
    public const byte Stream5 = 27;
    public const byte Array = 28;
    public const byte TemplateHashListPack = 29;
    public const byte TemplateHashListPackById = 30;
    public const byte TemplateHash = 31;
    public const byte TemplateHashById = 32;
    public const byte Bitmap = 33;
    public const byte SetListPackWithExpiry = 34;
    public const byte SetWithExpiry = 35;

    /// <summary>Returns whether an encoding packs a whole collection into one string.</summary>
    public static bool IsPacked(byte type) => type is HashZipMap or ListZipList or SetIntSet or SortedSetZipList
        or HashZipList or HashListPack or SortedSetListPack or SetListPack or TemplateHashListPackById;
}
