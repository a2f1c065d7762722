namespace KvStore.Rdb;

/// <summary>The markers of an RDB file's records other than keys (<c>RDB_OPCODE_*</c> in Redis).</summary>
internal static class RdbOpcode
{
    public const byte NoEviction = 0xF1;
    public const byte HashTemplate = 0xF2;
    public const byte ValkeyUpdate = 0xF2;
    public const byte KeyMetadata = 0xF3;
    public const byte ValkeySlotImport = 0xF3;
    public const byte SlotInfo = 0xF4;
    public const byte FunctionLibrary = 0xF5;
    public const byte ModuleAux = 0xF7;
    public const byte LruIdleTime = 0xF8;
    public const byte LfuFrequency = 0xF9;
    public const byte Aux = 0xFA;
    public const byte ResizeDb = 0xFB;
    public const byte ExpireTimeMs = 0xFC;
    public const byte ExpireTimeSeconds = 0xFD;
    public const byte SelectDb = 0xFE;
    public const byte EndOfFile = 0xFF;
}
