namespace KvStore.Cli.Infrastructure;

internal static class ExceptionExtensions
{
    /// <summary>Returns the first cause within an <see cref="AggregateException"/>, or else the exception.</summary>
    public static Exception Unwrap(this Exception e) =>
        e is AggregateException { InnerException: { } inner } ? Unwrap(inner) : e;
}
