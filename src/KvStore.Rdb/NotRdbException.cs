namespace KvStore.Rdb;

/// <summary>The input does not start like an RDB file.</summary>
public sealed class NotRdbException() : RdbException("The input is not an RDB file");
