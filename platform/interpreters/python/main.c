// CPython as a function. The package _tally does all that it can; this file starts it, and gives it the module _tally_host.

#include <Python.h>

#include "guest.h"

static PyObject *runtime;

static PyObject *list_of(char **strings) {
    PyObject *list = PyList_New(0);
    for (; list && *strings; strings++) {
        PyObject *text = PyUnicode_FromString(*strings);
        if (!text || PyList_Append(list, text)) Py_CLEAR(list);
        Py_XDECREF(text);
    }
    return list;
}

static PyObject *host_arguments(PyObject *module, PyObject *unused) { return list_of(guest_arguments()); }

static PyObject *host_environment(PyObject *module, PyObject *unused) { return list_of(guest_environment()); }

static PyObject *host_input(PyObject *module, PyObject *unused) {
    size_t length;
    char *bytes = guest_input(&length);
    PyObject *input = PyBytes_FromStringAndSize(bytes, length);
    free(bytes);
    return input;
}

static PyObject *write_to(void sink(const char *, size_t), PyObject *data) {
    Py_buffer view;
    if (PyObject_GetBuffer(data, &view, PyBUF_SIMPLE)) return NULL;
    sink(view.buf, view.len);
    PyObject *count = PyLong_FromSsize_t(view.len);
    PyBuffer_Release(&view);
    return count;
}

static PyObject *host_output(PyObject *module, PyObject *data) { return write_to(guest_output, data); }

static PyObject *host_log(PyObject *module, PyObject *data) { return write_to(guest_log, data); }

static PyObject *host_fail(PyObject *module, PyObject *arguments) {
    const char *summary, *report;
    if (!PyArg_ParseTuple(arguments, "yy", &summary, &report)) return NULL;
    guest_fail(summary, report);
}

static PyMethodDef host_functions[] = {
    {"arguments", host_arguments, METH_NOARGS},
    {"environment", host_environment, METH_NOARGS},
    {"input", host_input, METH_NOARGS},
    {"output", host_output, METH_O},
    {"log", host_log, METH_O},
    {"fail", host_fail, METH_VARARGS},
    {NULL},
};

static PyModuleDef host_module = {PyModuleDef_HEAD_INIT, .m_name = "_tally_host", .m_methods = host_functions};

static PyObject *create_host_module(void) { return PyModuleDef_Init(&host_module); }

static void check(PyStatus status) {
    if (PyStatus_Exception(status)) Py_ExitStatusException(status);
}

// The runtime reports a handler's exceptions itself. One arrives here only if that fails too.
static void run(const char *function) {
    if (!runtime || !PyObject_CallMethod(runtime, function, NULL)) {
        if (PyErr_ExceptionMatches(PyExc_MemoryError)) guest_fail("", "MemoryError\n");
        PyErr_Print();
        guest_fail("", "");
    }
    guest_flush_log();
}

__attribute__((export_name("tally_load"))) void tally_load(void) {
    PyPreConfig preconfig;
    PyPreConfig_InitIsolatedConfig(&preconfig);
    preconfig.utf8_mode = 1;
    check(Py_PreInitialize(&preconfig));
    PyImport_AppendInittab("_tally_host", create_host_module);

    PyConfig config;
    PyConfig_InitIsolatedConfig(&config);
    config.use_hash_seed = 1;
    config.hash_seed = 0;
    config.site_import = 0;
    config.write_bytecode = 0;
    config.module_search_paths_set = 1;
    check(PyWideStringList_Append(&config.module_search_paths, L"/lib/python3.13"));
    check(PyConfig_SetString(&config, &config.home, L"/"));
    check(PyConfig_SetString(&config, &config.executable, L"/python"));
    check(Py_InitializeFromConfig(&config));
    PyConfig_Clear(&config);

    runtime = PyImport_ImportModule("_tally");
    run("load");
}

// The instance is thrown away afterwards, so the interpreter is not finalised.
__attribute__((export_name("_start"))) void tally_call(void) { run("call"); }
