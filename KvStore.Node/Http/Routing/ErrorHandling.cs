using KvStore.Node.Integrity;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Ensures that every error response is an <see cref="ApiProblem"/>, with no stack trace.</summary>
internal static class ErrorHandling
{
    /// <summary>Adds middleware that turns exceptions, unknown paths and wrong methods into problem details.</summary>
    public static void UseProblemDetails(this IApplicationBuilder app)
    {
        app.UseExceptionProblems(FromException, IsReportedByAlarm);
        app.UseStatusCodePages(page => FromStatusCode(page.HttpContext).ExecuteAsync(page.HttpContext));
    }

    private static ApiProblem? FromException(Exception exception) => exception switch
    {
        CorruptionException => ApiProblem.Unavailable(StoreHealth.DamagedDataMessage),
        StorageException => ApiProblem.Unavailable(exception.Message),
        ExecutionAbortedException aborted => ApiProblem.Unavailable(aborted.Description),
        _ => null,
    };

    private static bool IsReportedByAlarm(Exception exception) =>
        exception is CorruptionException or StorageException { InnerException: StorageException };

    private static ApiProblem FromStatusCode(HttpContext context) => context.Response.StatusCode switch
    {
        StatusCodes.Status404NotFound => ApiProblem.NotFound,
        StatusCodes.Status405MethodNotAllowed => LeaderRouting.RejectMethod(context),
        var statusCode => new ApiProblem(statusCode, $"The request failed with status {statusCode}."),
    };
}
