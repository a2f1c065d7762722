using System.Reflection;
using Microsoft.Extensions.Configuration;

/// <summary>Ends the AppHost with a message and the exit code 1 if it cannot start or publish.</summary>
internal static class ErrorReporting
{
    /// <summary>Replaces the runtime's report of an error that the developer can fix, and its abort.</summary>
    /// <remarks>The exception is not caught, because the testing harness passes it on to the test.</remarks>
    public static void Register()
    {
        if (Assembly.GetEntryAssembly() == typeof(ErrorReporting).Assembly)
        {
            AppDomain.CurrentDomain.UnhandledException += (_, error) => Report((Exception)error.ExceptionObject);
        }
    }

    private static void Report(Exception exception)
    {
        if (exception is AggregateException { InnerExceptions: [var only] })
        {
            Report(only);
        }
        else if (exception.Source == typeof(ConfigurationBinder).Assembly.GetName().Name)
        {
            Exit(exception);
        }
        else if (exception.GetBaseException() is var cause and (DistributedApplicationException
            or ArgumentOutOfRangeException or IOException or UnauthorizedAccessException))
        {
            Exit(cause);
        }
    }

    private static void Exit(Exception reason)
    {
        Console.Error.WriteLine(reason.Message);
        Environment.Exit(1);
    }
}
