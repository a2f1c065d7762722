namespace KvStore.Resp.Rdb;

/// <summary>RDB data is malformed, too large or unsupported. The default message is Redis's own.</summary>
internal class RdbException(string message = RdbException.BadFormat) : Exception(message)
{
    private const string BadFormat = "Bad data format";

    public static void ThrowIf(bool condition, string message = BadFormat)
    {
        if (condition)
        {
            throw new RdbException(message);
        }
    }
}
