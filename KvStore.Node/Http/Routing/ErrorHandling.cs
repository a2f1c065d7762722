using KvStore.Node.Replication;
using KvStore.Storage;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Node.Http;

/// <summary>Ensures that every error response is an <see cref="ApiProblem"/>, with no stack trace.</summary>
internal static class ErrorHandling
{
    /// <summary>Adds middleware that turns exceptions, unknown paths and wrong methods into problem details.</summary>
    public static void UseProblemDetails(this IApplicationBuilder app)
    {
        app.UseExceptionProblems();
        app.UseStatusCodePages(page => FromStatusCode(page.HttpContext).ExecuteAsync(page.HttpContext));
    }

    /// <summary>Adds middleware that turns exceptions into problem details.</summary>
    public static void UseExceptionProblems(this IApplicationBuilder app) =>
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            ExceptionHandler = HandleExceptionAsync,
            AllowStatusCode404Response = true,
            SuppressDiagnosticsCallback = context => IsExpected(context.Exception, context.HttpContext),
        });

    private static Task HandleExceptionAsync(HttpContext context)
    {
        var exception = context.Features.GetRequiredFeature<IExceptionHandlerFeature>().Error;
        return FromException(exception).ExecuteAsync(context);
    }

    // Rejected requests and clients that disconnect are not failures of the node, so they are not logged.
    private static bool IsExpected(Exception exception, HttpContext context) => exception switch
    {
        ApiException or BadHttpRequestException or ConnectionResetException => true,
        CorruptionException or StorageException { InnerException: StorageException } => true, // An alarm reports it.
        OperationCanceledException or IOException => context.RequestAborted.IsCancellationRequested,
        _ => false,
    };

    private static ApiProblem FromException(Exception exception) => exception switch
    {
        ApiException apiException => apiException.Problem,
        BadHttpRequestException { StatusCode: StatusCodes.Status413PayloadTooLarge } =>
            WriteProblems.BodyTooLarge(contentLength: null),
        BadHttpRequestException { StatusCode: StatusCodes.Status408RequestTimeout } => new ApiProblem(
            StatusCodes.Status408RequestTimeout,
            "The request body arrived too slowly. Send the request again without pauses."),
        BadHttpRequestException badRequest => new ApiProblem(
            badRequest.StatusCode,
            $"The request is not valid HTTP ({badRequest.Message.TrimEnd('.')}). Correct it before you retry."),
        ConnectionResetException =>
            new ApiProblem(StatusCodes.Status499ClientClosedRequest, "The client closed the connection."),
        CorruptionException => ApiProblem.Unavailable(StoreHealth.DamagedDataMessage),
        StorageException => ApiProblem.Unavailable(exception.Message),
        _ => new ApiProblem(
            StatusCodes.Status500InternalServerError, "An internal error occurred. See the node's log for details."),
    };

    private static ApiProblem FromStatusCode(HttpContext context) => context.Response.StatusCode switch
    {
        StatusCodes.Status404NotFound => LeaderRouting.NotFound,
        StatusCodes.Status405MethodNotAllowed => LeaderRouting.RejectMethod(context),
        var statusCode => new ApiProblem(statusCode, $"The request failed with status {statusCode}."),
    };
}
